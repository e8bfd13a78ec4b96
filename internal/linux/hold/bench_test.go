//go:build release

package hold

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/bench"
)

func quantile(d []time.Duration, q float64) time.Duration {
	s := slices.Sorted(slices.Values(d))
	return s[min(int(q*float64(len(s))), len(s)-1)]
}

// releaseAtOnce runs a holder that releases each init as soon as it is seized. stop ends
// the holder and returns how many were still held before their exec when released.
func releaseAtOnce(t testing.TB, state string) (b *bed, stop func() int) {
	t.Helper()
	var releases sync.WaitGroup
	var held atomic.Int64
	b = newBedOf(t, state, Config{Roots: []string{state}}, func(cfg *Config) {
		cfg.Logger = nil
		cfg.OnHeld = func(k Key, pid int, _ time.Time) {
			releases.Go(func() {
				if b.h.Release(k, pid).Held {
					held.Add(1)
				}
			})
		}
	})
	return b, func() int {
		b.stop()
		releases.Wait()
		return int(held.Load())
	}
}

// BenchmarkTargetShare measures how many containers are held in bursts of 50. Not all must
// be: on a busy machine the kernel may run the runtime before the holder.
func BenchmarkTargetShare(b *testing.B) {
	const bursts, size = 4, 50
	c, state := startContainerd(b, testx.V1)
	bed, stop := releaseAtOnce(b, state)
	burst(b, c, bed, bursts, size, nil)
	bench.AtLeast(b, "percent held in bursts of 50", 100*float64(stop())/(bursts*size), 95)
}

// BenchmarkTargetCost measures what a hold that is released at once adds to `ctr run`; runs
// with and without alternate.
func BenchmarkTargetCost(b *testing.B) {
	const runs = 50
	c, state := startContainerd(b, testx.V1)
	bed, stop := releaseAtOnce(b, state)
	var with, without []time.Duration
	for range runs {
		without = append(without, burst(b, c, nil, 1, 1, nil)...)
		with = append(with, burst(b, c, bed, 1, 1, nil)...)
	}
	bench.AtLeast(b, "percent held of single starts", 100*float64(stop())/runs, 100)
	b.Logf("ctr run, median of %d: %v with a hold, %v without", runs, quantile(with, .5), quantile(without, .5))
}

func BenchmarkTargetHolderKilled(b *testing.B) {
	bench.AtMost(b, "the last of 50 programs runs after the holder is killed", killHolder(b, 50), 100*time.Millisecond)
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
