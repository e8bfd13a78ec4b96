package peer

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// maxBuckets bounds the memory that unauthenticated clients can take.
const maxBuckets = 4096

// keyedLimiter is a token bucket per key: burst events at once, then one per interval.
type keyedLimiter[K comparable] struct {
	burst    int
	interval time.Duration

	mu      sync.Mutex // guards buckets
	buckets map[K]*rate.Limiter
}

func newKeyedLimiter[K comparable](burst int, interval time.Duration) *keyedLimiter[K] {
	return &keyedLimiter[K]{burst: burst, interval: interval, buckets: map[K]*rate.Limiter{}}
}

// allow takes a token from the bucket of key, and reports whether there was one.
func (l *keyedLimiter[K]) allow(key K, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	bucket := l.buckets[key]
	if bucket == nil {
		if len(l.buckets) >= maxBuckets {
			l.prune(now)
		}
		bucket = rate.NewLimiter(rate.Every(l.interval), l.burst)
		l.buckets[key] = bucket
	}
	return bucket.AllowN(now, 1)
}

// refund returns a token to the bucket of key.
func (l *keyedLimiter[K]) refund(key K, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if bucket := l.buckets[key]; bucket != nil {
		// Taking -1 tokens puts one token back. Reservation.Cancel would not work here, because it refunds only
		// reservations that are not yet due.
		bucket.AllowN(now, -1)
	}
}

// prune makes room for new keys. It drops the buckets that have refilled completely, because they are equivalent to new
// buckets. If that frees nothing, it drops all buckets to keep memory bounded.
func (l *keyedLimiter[K]) prune(now time.Time) {
	maps.DeleteFunc(l.buckets, func(_ K, bucket *rate.Limiter) bool { return bucket.TokensAt(now) >= float64(l.burst) })
	if len(l.buckets) >= maxBuckets {
		clear(l.buckets)
	}
}
