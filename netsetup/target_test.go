//go:build release

package netsetup

import (
	"fmt"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/bench"
	"stellar.io/stellar/internal/testx/cpu"
	"stellar.io/stellar/ipam"
)

// benchModes is inModes for a benchmark.
func benchModes(b *testing.B, measure func(b *testing.B, mode func(*Config))) {
	b.Helper()
	for _, m := range []ipam.Mode{ipam.ModeBridge, ipam.ModeRouted} {
		b.Run(m.String(), func(b *testing.B) { measure(b, func(c *Config) { c.Mode = m }) })
	}
}

func BenchmarkTargetRepair(b *testing.B) {
	bridge, routed := repairBridge(quietTB{b}), repairRouted(quietTB{b})
	bench.AtMost(b, "slowest repair in bridge mode", bridge, 2*time.Second)
	bench.AtMost(b, "slowest repair in routed mode", routed, 2*time.Second)
}

// quietTB drops the progress lines of a fixture, which a benchmark would always print.
type quietTB struct{ testing.TB }

func (quietTB) Log(...any) {}

func BenchmarkTargetDetachPinned(b *testing.B) {
	benchModes(b, func(b *testing.B, mode func(*Config)) {
		bed := newBed(b, mode).ensure()
		bed.run()
		c := bed.attach("172.16.0.2")
		bed.open(fmt.Sprintf("/proc/%d/ns/net", c.pid))
		c.kill()
		start := time.Now()
		if err := bed.n.Detach(b.Context(), c.spec.Owner); err != nil {
			b.Fatal(err)
		}
		bench.AtMost(b, "detach from a pinned namespace", time.Since(start), time.Second)
	})
}

// BenchmarkTargetRevoke: nothing passes once SetNetworks has returned (TestRevoked), so its
// duration is how long a revoked connection goes on.
func BenchmarkTargetRevoke(b *testing.B) {
	benchModes(b, func(b *testing.B, mode func(*Config)) {
		bed := newBed(b, mode).ensure()
		bed.setNetworks([]NetworkSpec{staging}, Grant{From: staging.Prefix, To: bed.cfg.Network, Port: 80})
		bed.attach("172.16.0.2")
		bed.attach("172.31.240.1")
		start := time.Now()
		bed.setNetworks([]NetworkSpec{staging})
		bench.AtMost(b, "revoke a grant", time.Since(start), 500*time.Millisecond)
	})
}

func BenchmarkTargetWallsFlushed(b *testing.B) {
	const target = time.Second
	benchModes(b, func(b *testing.B, mode func(*Config)) {
		c := newCrossing(b, mode)
		c.run()
		var open time.Duration
		for range 10 {
			c.host.Run(b, "nft", "flush ruleset")
			for start := time.Now(); time.Since(start) < target+200*time.Millisecond; time.Sleep(time.Millisecond) {
				c.send()
				if c.arrived[0].take()+c.arrived[1].take() > 0 {
					open = max(open, time.Since(start))
				}
			}
		}
		bench.AtMost(b, "networks open after a flush of the ruleset, worst of 10", open, target)
	})
}

// BenchmarkTargetIdle: a full /20 costs little while nothing happens.
func BenchmarkTargetIdle(b *testing.B) {
	newCrowd(b, fullSubnet, func(c *Config) { c.AuditEvery = defaultAudit }).ensure()
	used := cpu.Used()
	time.Sleep(11 * time.Second) // an audit and ten polls
	bench.AtMost(b, "processor time in 11 idle seconds with 4,093 endpoints", cpu.Used()-used, 2*time.Second)
}
