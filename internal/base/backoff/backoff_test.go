package backoff

import (
	"math"
	"testing"
	"time"
)

func TestDelay(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	tests := []struct {
		name              string
		attempt           int
		base, limit, want time.Duration
	}{
		{"first attempt", 0, 100 * ms, time.Minute, 100 * ms},
		{"second attempt", 1, 100 * ms, time.Minute, 200 * ms},
		{"last below the limit", 9, 100 * ms, time.Minute, 51200 * ms},
		{"first above the limit", 10, 100 * ms, time.Minute, time.Minute},
		{"exactly the limit", 4, 2 * time.Second, 32 * time.Second, 32 * time.Second},
		{"just below an odd limit", 1, 3, 7, 6},
		{"base above the limit", 0, time.Second, 50 * ms, 50 * ms},
		{"negative attempt", -1, 100 * ms, time.Minute, 100 * ms},
		{"zero base", 100, 0, time.Minute, 0},
		{"largest shift that fits", 62, 1, math.MaxInt64, 1 << 62},
		{"shift into the sign bit", 63, 1, math.MaxInt64, math.MaxInt64},
		{"shift beyond the word", 64, 100 * ms, time.Minute, time.Minute},
		{"largest attempt", math.MaxInt, 100 * ms, time.Minute, time.Minute},
	}
	for _, tt := range tests {
		if got := Delay(tt.attempt, tt.base, tt.limit); got != tt.want {
			t.Errorf("%s: Delay(%d, %s, %s) = %s, want %s", tt.name, tt.attempt, tt.base, tt.limit, got, tt.want)
		}
	}
}

func TestDelayNeverShrinks(t *testing.T) {
	t.Parallel()
	for _, limit := range []time.Duration{time.Minute, math.MaxInt64} {
		last := 100 * time.Millisecond
		for attempt := range 200 {
			got := Delay(attempt, 100*time.Millisecond, limit)
			if got < last || got > limit {
				t.Fatalf("attempt %d: %s after %s, limit %s", attempt, got, last, limit)
			}
			last = got
		}
	}
}

func TestJitterBounds(t *testing.T) {
	t.Parallel()
	lowest := func(time.Duration) time.Duration { return 0 }
	highest := func(n time.Duration) time.Duration { return n - 1 }
	tests := []struct {
		name      string
		d         time.Duration
		low, high float64
		from, to  time.Duration
	}{
		{"both sides", time.Minute, 0.8, 1.2, 48 * time.Second, 72 * time.Second},
		{"below", time.Second, 0.5, 1, 500 * time.Millisecond, time.Second},
		{"above", time.Second, 1, 2, time.Second, 2 * time.Second},
		{"none", time.Second, 1, 1, time.Second, time.Second},
		{"zero delay", 0, 0.5, 1.5, 0, 0},
		{"largest delay", math.MaxInt64, 0, 2, 0, 1 << 62},
	}
	for _, tt := range tests {
		from, to := JitterWith(lowest, tt.d, tt.low, tt.high), JitterWith(highest, tt.d, tt.low, tt.high)
		if from != tt.from || to != tt.to {
			t.Errorf("%s: range %s to %s, want %s to %s", tt.name, from, to, tt.from, tt.to)
		}
		seen := map[time.Duration]bool{}
		for range 100 {
			got := Jitter(tt.d, tt.low, tt.high)
			if got < tt.from || got > tt.to {
				t.Fatalf("%s: got %s, want %s to %s", tt.name, got, tt.from, tt.to)
			}
			seen[got] = true
		}
		if tt.from < tt.to && len(seen) == 1 {
			t.Errorf("%s: 100 equal results", tt.name)
		}
	}
}
