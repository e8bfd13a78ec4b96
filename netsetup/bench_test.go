package netsetup

import (
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/cpu"
	"stellar.io/stellar/ipam"
)

// benchPorts is how many containers a benchmark attaches before it starts over.
const benchPorts = 32

// BenchmarkAttach reports the time of an attach and of its phases.
func BenchmarkAttach(b *testing.B) {
	bed := newBed(b).ensure()
	var sum Timing
	benchmark(b, bed, func(i int, ns *testx.NetNS) func() {
		target, err := bed.n.OpenPath(ns.Path)
		if err != nil {
			b.Fatal(err)
		}
		addr := netip.AddrFrom4([4]byte{172, 16, 1, byte(i)})
		spec := Spec{Owner: owner(addr.String()), Addr: addr, DefaultRoute: true, NS: target}
		return func() {
			_, t, err := bed.n.Attach(b.Context(), spec)
			if err != nil {
				b.Fatal(err)
			}
			sum.Open, sum.Link, sum.Host, sum.Guest = sum.Open+t.Open, sum.Link+t.Link, sum.Host+t.Host, sum.Guest+t.Guest
			b.Cleanup(func() { target.Close() })
		}
	}, func() {
		eps, err := bed.n.List(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		var wait sync.WaitGroup
		for _, ep := range eps {
			wait.Go(func() {
				if err := bed.n.Detach(b.Context(), ep.Owner); err != nil {
					b.Error(err)
				}
			})
		}
		wait.Wait()
	})
	per := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(b.N) }
	b.ReportMetric(per(sum.Open), "open-µs")
	b.ReportMetric(per(sum.Link), "link-µs")
	b.ReportMetric(per(sum.Host), "host-µs")
	b.ReportMetric(per(sum.Guest), "guest-µs")
}

// benchmark times attach in rounds of benchPorts fresh namespaces.
func benchmark(b *testing.B, bed *bed, prepare func(i int, ns *testx.NetNS) (attach func()), clear func()) {
	for done := 0; done < b.N; done += benchPorts {
		b.StopTimer()
		round := min(benchPorts, b.N-done)
		var spaces []*testx.NetNS
		var attach []func()
		for i := range round {
			ns := testx.NewNetNS(b)
			spaces = append(spaces, ns)
			attach = append(attach, prepare(i+1, ns))
		}
		b.StartTimer()
		for _, fn := range attach {
			fn()
		}
		b.StopTimer()
		clear()
		for _, ns := range spaces {
			ns.Close()
		}
		b.StartTimer()
	}
}

// BenchmarkBurst attaches a thousand at a time, while Run watches and while it does
// not.
func BenchmarkBurst(b *testing.B) {
	for _, mode := range []ipam.Mode{ipam.ModeBridge, ipam.ModeRouted} {
		for _, watched := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/watched=%v", mode, watched), func(b *testing.B) {
				var spent time.Duration
				for range b.N {
					b.StopTimer()
					bed := newBed(b, func(c *Config) { c.Mode = mode }).ensure()
					if watched {
						bed.run()
					}
					files, specs := manySpecs(b, bed, 1000)
					used := cpu.Used()
					b.StartTimer()
					attachMany(b, bed, specs)
					b.StopTimer()
					if watched {
						time.Sleep(2 * debounce)
					}
					spent += cpu.Used() - used
					for i, f := range files {
						specs[i].NS.Close()
						f.Close()
					}
					b.StartTimer()
				}
				b.ReportMetric(float64(1000*b.N)/b.Elapsed().Seconds(), "endpoints/s")
				b.ReportMetric(float64(spent.Microseconds())/float64(1000*b.N), "cpu-µs/endpoint")
			})
		}
	}
}
