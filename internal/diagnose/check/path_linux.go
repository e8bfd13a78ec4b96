package check

import (
	"context"
	"sync"
	"time"

	"stellar.io/stellar/internal/linux/ping"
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
	var group sync.WaitGroup
	defer group.Wait()
	for i := range c.f.Peers[:min(len(c.f.Peers), maxSamples)] {
		p := &c.f.Peers[i]
		if !p.Address.Addr().Is4() || p.Silent != "" || p.Tunnel {
			continue
		}
		s, err := ping.Open(true) // here: a goroutine may run in another network namespace
		if err != nil {
			return err
		}
		group.Go(func() {
			defer s.Close()
			passes, err := s.PathMTU(ctx, ping.MTUOptions{Target: p.Address.Addr(), Expected: size, Tries: 3, Interval: 20 * time.Millisecond, Wait: 250 * time.Millisecond})
			if err == nil && ctx.Err() == nil && passes > 0 && passes < size {
				p.Passes, p.Sent = passes, size
			}
		})
	}
	return nil
}
