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

func BenchmarkDetachPinned(b *testing.B) {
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
		bench.Time(b, "detach from a pinned namespace", time.Since(start))
	})
}

// BenchmarkRevoke: nothing passes once SetNetworks has returned (TestRevoked), so its
// duration is how long a revoked connection goes on.
func BenchmarkRevoke(b *testing.B) {
	benchModes(b, func(b *testing.B, mode func(*Config)) {
		bed := newBed(b, mode).ensure()
		bed.setNetworks([]NetworkSpec{staging}, Grant{From: staging.Prefix, To: bed.cfg.Network, Port: 80})
		bed.attach("172.16.0.2")
		bed.attach("172.31.240.1")
		start := time.Now()
		bed.setNetworks([]NetworkSpec{staging})
		bench.Time(b, "revoke a grant", time.Since(start))
	})
}

func BenchmarkWallsFlushed(b *testing.B) {
	const watched = 1200 * time.Millisecond
	benchModes(b, func(b *testing.B, mode func(*Config)) {
		c := newCrossing(b, mode)
		c.run()
		var open time.Duration
		for range 10 {
			c.host.Run(b, "nft", "flush ruleset")
			for start := time.Now(); time.Since(start) < watched; time.Sleep(time.Millisecond) {
				c.send()
				if c.arrived[0].take()+c.arrived[1].take() > 0 {
					open = max(open, time.Since(start))
				}
			}
		}
		bench.Time(b, "networks open after a flush of the ruleset, worst of 10", open)
	})
}

// BenchmarkIdle: a full /20 costs little while nothing happens.
func BenchmarkIdle(b *testing.B) {
	newCrowd(b, fullSubnet, func(c *Config) { c.AuditEvery = defaultAudit }).ensure()
	used := cpu.Used()
	time.Sleep(11 * time.Second) // an audit and ten polls
	bench.Time(b, "processor time in 11 idle seconds with 4,093 endpoints", cpu.Used()-used)
}
