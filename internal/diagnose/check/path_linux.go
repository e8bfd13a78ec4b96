package check

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/probe"
)

// paths finds out whether packets as large as this node's containers send them get to the
// peers' hosts. What is smaller than an uplink's MTU is not its matter.
func (c *collector) paths(ctx context.Context) error {
	size := 0
	for _, e := range c.f.Endpoints {
		if l, ok := c.f.Link(e.HostIfname); ok {
			size = max(size, l.MTU)
		}
	}
	for _, name := range c.f.Uplinks {
		if l, ok := c.f.Link(name); ok {
			size = min(size, l.MTU)
		}
	}
	if size == 0 {
		return nil
	}
	host, err := nsx.Current() // The goroutines below may run in another network namespace.
	if err != nil {
		return err
	}
	defer host.Close()
	var group errgroup.Group
	for i := range c.f.Peers[:min(len(c.f.Peers), maxSamples)] {
		p := &c.f.Peers[i]
		if !p.Address.Addr().Is4() || p.Silent != "" || p.Tunnel {
			continue
		}
		group.Go(func() error {
			result := probe.In(int(host.Fd())).Send(ctx, probe.PathMTU{
				Target: p.Address.Addr(), Expected: size, Tries: 3, Interval: 20 * time.Millisecond, Wait: 250 * time.Millisecond,
			})
			if result.Outcome == probe.NotSent {
				return result.Err
			}
			if result.OK() && result.MTU < size {
				p.Passes, p.Sent = result.MTU, size
			}
			return nil
		})
	}
	return group.Wait()
}
