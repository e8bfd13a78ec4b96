//go:build release

package hold

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/bench"
)

func quantile(d []time.Duration, q float64) time.Duration {
	s := slices.Sorted(slices.Values(d))
	return s[min(int(q*float64(len(s))), len(s)-1)]
}

func BenchmarkHolderKilled(b *testing.B) {
	bench.Time(b, "the last of 50 programs runs after the holder is killed", killHolder(b, 50))
}

// BenchmarkSeize measures the time from init.pid to the seizure.
func BenchmarkSeize(b *testing.B) {
	bed := newBed(b, func(cfg *Config) { cfg.Logger = nil })
	var lags []time.Duration
	for b.Loop() {
		k := Key{Namespace: "default", ID: fmt.Sprint(len(lags))}
		p := park(b, 0)
		bed.h.Arm(k, 0)
		begin := time.Now()
		p.announce(bed.root, k)
		bed.waitHeld(p)
		bed.rec.mu.Lock()
		lags = append(lags, bed.rec.held[p.pid].Sub(begin))
		bed.rec.mu.Unlock()
		bed.h.Release(k, p.pid)
		bed.waitEnd(p)
		p.start()
		p.exit()
	}
	b.ReportMetric(float64(quantile(lags, .5)), "p50-ns")
	b.ReportMetric(float64(quantile(lags, .9)), "p90-ns")
}
