// Package backoff computes exponential retry delays and their jitter. It keeps no state and does not sleep. The agent
// and the CLI use it. Start reading at Delay in backoff.go.
package backoff

import (
	"math"
	"math/rand/v2"
	"time"
)

// Delay returns base × 2^attempt, capped at limit, and never overflows. Attempts count from 0, and a negative attempt
// is treated as 0. base and limit must not be negative.
func Delay(attempt int, base, limit time.Duration) time.Duration {
	attempt = max(attempt, 0)
	if base > limit>>attempt {
		return limit
	}
	return base << attempt
}

// Jitter returns a uniformly random duration from low×d to high×d, both included:
// Jitter(d, 0.8, 1.2) is d ± 20%. It requires d ≥ 0 and 0 ≤ low ≤ high.
func Jitter(d time.Duration, low, high float64) time.Duration {
	return JitterWith(rand.N[time.Duration], d, low, high)
}

// JitterWith is Jitter with the caller's source of randomness. It calls randN once, with a
// positive n; randN returns a duration in [0, n).
func JitterWith(randN func(n time.Duration) time.Duration, d time.Duration, low, high float64) time.Duration {
	from, to := scale(d, low), scale(d, high)
	return from + randN(to-from+1)
}

// scale returns factor×d. It saturates at about 146 years, so that sums do not overflow.
func scale(d time.Duration, factor float64) time.Duration {
	return time.Duration(min(math.Round(float64(d)*factor), 1<<62))
}
