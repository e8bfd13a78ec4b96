//go:build release

package netsetup

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/bench"
)

// BenchmarkTargetManyRealms: with a hundred networks and a thousand grants containers are
// attached as fast as with one network, and connections cost what they cost there.
func BenchmarkTargetManyRealms(b *testing.B) {
	benchModes(b, func(t *testing.B, mode func(*Config)) {
		b := newBed(t, mode).ensure()
		b.run()
		all, grants := manyNetworks(b.cfg.Network, 100)
		other := newBed(t, mode).ensure()
		other.run()
		few, many := newCosts(other), newCosts(b)
		var attach, connect []float64
		for range 4 {
			few.setNetworks(nil)
			many.setNetworks(all, grants...)
			// A machine changes its speed by more than the goal within a second. So the samples
			// are short, and the two nodes take turns.
			for range 200 {
				connect = append(connect, ratio(few.connection, many.connection))
			}
			for i := range 10 {
				first := netip.AddrFrom4([4]byte{172, 16, 1, byte(i)})
				addr := first
				if i%2 == 0 {
					addr = all[10*i].Subnet.Addr().Next()
				}
				attach = append(attach, ratio(
					func() time.Duration { return few.attachment(first) },
					func() time.Duration { return many.attachment(addr) }))
			}
			few, many = many, few
		}
		bench.Check(t, "an attach in a hundred networks, in units of one in a single network", median(attach), "×", bench.Limit{Floor: 1.5, Goal: 1.2, Less: true})
		bench.Check(t, "a connection in a hundred networks, in units of one in a single network", median(connect), "×", bench.Limit{Floor: 1.25, Goal: 1.05, Less: true})
	})
}

// ratio is what b takes, in units of a. Each goes first once.
func ratio(a, b func() time.Duration) float64 {
	a1, b1, b2, a2 := a(), b(), b(), a()
	return float64(b1+b2) / float64(a1+a2)
}

func median(ratios []float64) float64 {
	slices.Sort(ratios)
	return ratios[len(ratios)/2]
}

// costs is a node with two containers that connect, and one to attach.
type costs struct {
	*bed
	client, server *container
	spare          Spec
}

func newCosts(b *bed) costs {
	_, specs := manySpecs(b.t, b, 1)
	c := costs{b, b.attach("172.16.0.2"), b.attach("172.16.0.3"), specs[0]}
	c.server.accept()
	return c
}

func (c costs) connection() time.Duration { return c.client.connectionCost(c.server, 20) }

func (c costs) attachment(addr netip.Addr) time.Duration {
	c.t.Helper()
	c.spare.Addr = addr
	_, timing, err := c.n.Attach(c.t.Context(), c.spare)
	if err = errors.Join(err, c.n.Detach(c.t.Context(), c.spare.Owner)); err != nil {
		c.t.Fatal(err)
	}
	return timing.Total
}

// accept takes connections at port 80 and ends them.
func (c *container) accept() {
	c.t.Helper()
	var l net.Listener
	if err := c.in(func() (err error) { l, err = net.Listen("tcp4", ":80"); return err }); err != nil {
		c.t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	c.t.Cleanup(func() { _ = l.Close(); <-done })
}

// connectionCost is the CPU time of a connection to another container: the kernel takes the
// packets of both sides along in the thread that connects. Unlike their number in a second
// it hardly depends on what else the machine does.
func (c *container) connectionCost(to *container, n int) time.Duration {
	c.t.Helper()
	var before, after unix.Timespec // getrusage moves in whole ticks
	err := c.in(func() error {
		if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before); err != nil {
			return err
		}
		for range n {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				return err
			}
			err = errors.Join(unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}),
				unix.Connect(fd, &unix.SockaddrInet4{Port: 80, Addr: to.spec.Addr.As4()}), unix.Close(fd))
			if err != nil {
				return err
			}
		}
		return unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after)
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return time.Duration(after.Nano()-before.Nano()) / time.Duration(n)
}
