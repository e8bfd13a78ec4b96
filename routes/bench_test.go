//go:build release

package routes

import (
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx/bench"
	"stellar.io/stellar/internal/testx/wait"
)

// BenchmarkLatency: from Changed to the route in the kernel, beside 1,022 others.
func BenchmarkLatency(b *testing.B) {
	host, w := crowd(b, 1023)
	d := &desk{w: w}
	m := start(b, host, d.wants)
	c := conn(b, host)
	eventually(b, "routes are there", func() bool { return count(b, c) == 1024 })
	target := nlx.Query{Dst: w.Peers[500].Subnet.Addr().Next()}
	var took []time.Duration
	for i := range 200 {
		gone := i%2 == 0
		d.set(func(w *Wants) { w.Peers[500].Quarantined = gone })
		began := time.Now()
		m.Changed()
		for {
			l, err := c.LookupRoute(target)
			if err != nil || time.Since(began) > wait.Timeout {
				b.Fatalf("%v after %s", err, time.Since(began))
			}
			if (l.Err != nil) == gone {
				break
			}
			time.Sleep(200 * time.Microsecond)
		}
		took = append(took, time.Since(began))
		time.Sleep(10 * time.Millisecond)
	}
	slices.Sort(took)
	bench.Time(b, "a changed route beside 1,022 others, p99", took[197])
}

// BenchmarkRepair: a thousand routes come back after a flush, and after their link.
func BenchmarkRepair(b *testing.B) {
	host, w := crowd(b, 1000)
	start(b, host, fixed(w))
	c := conn(b, host)
	all := func() bool { return count(b, c) == 1001 }
	eventually(b, "routes are there", all)
	restored := func(what string) {
		began := time.Now()
		eventually(b, what, all)
		bench.Time(b, what, time.Since(began))
	}
	host.Run(b, "ip", "route", "flush", "proto", "147")
	restored("1,001 routes restored after a flush")
	host.Run(b, "ip", "link", "set", "eth0", "down")
	eventually(b, "routes are gone with the link", func() bool { return count(b, c) == 1 })
	host.Run(b, "ip", "link", "set", "eth0", "up")
	restored("1,000 routes restored after the uplink is back")
}
