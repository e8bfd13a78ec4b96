package check

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/netsetup"
)

// maxARPTargets limits the addresses that are queried on one uplink.
const maxARPTargets = 1024

// askUplinks sends ARP requests on the uplinks for the peers' addresses, and for this node's own. It returns Facts.Answers.
func (f *Facts) askUplinks(ctx context.Context) (map[netip.Addr][]string, error) {
	own := f.Address.Addr()
	targets := map[string][]netip.Addr{f.LinkWith(own): {own}}
	for _, r := range f.Routes {
		if r.Gateway.Is4() && len(targets[r.Device]) < maxARPTargets && !slices.Contains(targets[r.Device], r.Gateway) {
			targets[r.Device] = append(targets[r.Device], r.Gateway)
		}
	}
	subnets := map[netip.Addr]netip.Prefix{}
	for _, p := range f.Peers {
		if len(p.MACs) == 0 || p.Silent != "" { // Otherwise, its MAC addresses also reveal a clone of the machine.
			subnets[p.Address.Addr()] = p.Subnet
		}
	}
	answers := map[netip.Addr][]string{}
	for dev, addrs := range targets {
		if l, _ := f.Link(dev); !l.Running() {
			continue
		}
		found, err := trace.WhoHas(ctx, &f.Snapshot, dev, own, addrs, subnets)
		if errors.Is(err, errors.ErrUnsupported) {
			continue
		}
		if err != nil {
			return answers, err
		}
		for _, addr := range addrs {
			answers[addr] = found[addr]
		}
	}
	return answers, nil
}

// residentsMost bounds how many containers are asked.
const residentsMost = 16

// residents asks the containers for their hardware addresses whose neighbour entry looks
// wrong, where no agent knows: a container may have been given another than follows from
// its address.
func (c *collector) residents(ctx context.Context) error {
	if !c.f.Routed || c.f.MACs != nil {
		return nil
	}
	c.f.MACs = map[netip.Addr]string{}
	asked := 0
	for _, e := range c.f.Endpoints {
		l, ok := c.f.Link(e.HostIfname)
		entry := c.f.Neighbour(e.HostIfname, e.Addr)
		suspect := entry.Permanent && entry.MAC != netsetup.MACFor(e.Addr).String()
		canAnswer := ok && l.Running()
		if !suspect || !canAnswer || asked == residentsMost {
			continue
		}
		asked++
		found, err := trace.WhoHas(ctx, &c.f.Snapshot, l.Name, c.f.Address.Addr(), []netip.Addr{e.Addr}, nil)
		if err != nil {
			return err
		}
		if len(found[e.Addr]) == 1 {
			c.f.MACs[e.Addr] = found[e.Addr][0]
		}
	}
	return nil
}

// pathMTUs tests whether the largest packets of this node's containers reach the peers' hosts. It sends none that
// exceeds an uplink's MTU, because that has its own finding.
func (c *collector) pathMTUs(ctx context.Context) error {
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
