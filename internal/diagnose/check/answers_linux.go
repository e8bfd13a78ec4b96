package check

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/linux/arp"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/netsetup"
)

// arpMost bounds how many peers are asked.
const arpMost = 1024

// arpWaits: who does not answer is asked again, and waited for longer.
var arpWaits = []time.Duration{150 * time.Millisecond, 300 * time.Millisecond, 450 * time.Millisecond}

// answers asks on the uplinks who has the addresses of the peers, and whether anybody
// else has this node's own.
func (c *collector) answers(ctx context.Context) error {
	byLink := map[string][]netip.Addr{}
	for _, r := range c.f.Routes {
		if r.Gateway.Is4() && r.Device != "" && len(byLink[r.Device]) < arpMost {
			byLink[r.Device] = append(byLink[r.Device], r.Gateway)
		}
	}
	own := c.f.Address.Addr()
	for _, a := range c.f.Addrs {
		if a.Prefix.Addr() == own {
			name := c.f.LinkName(a.Index)
			byLink[name] = append(byLink[name], own)
		}
	}
	for name, targets := range byLink {
		l, ok := c.f.Link(name)
		if !ok || !l.Running() {
			continue
		}
		found, err := arp.Query{Index: l.Index, Targets: targets, From: own, Waits: arpWaits}.WhoHas(ctx)
		if errors.Is(err, errors.ErrUnsupported) {
			continue
		}
		if err != nil {
			return err
		}
		if c.f.Answers == nil {
			c.f.Answers = map[netip.Addr][]string{}
		}
		for _, a := range targets {
			c.f.Answers[a] = found[a]
		}
		if err := c.gateways(ctx, l, own, targets); err != nil {
			return err
		}
	}
	return nil
}

// gateways asks also for the gateway of a peer for whose address several answer: no other
// machine has it, so who answers for it is that peer.
func (c *collector) gateways(ctx context.Context, l nlx.Link, own netip.Addr, targets []netip.Addr) error {
	var more []netip.Addr
	for _, p := range c.f.Peers {
		a := p.Address.Addr()
		if p.Subnet.IsValid() && len(c.f.Answers[a]) > 1 && slices.Contains(targets, a) {
			more = append(more, p.gateway())
		}
	}
	if len(more) == 0 {
		return nil
	}
	found, err := arp.Query{Index: l.Index, Targets: more, From: own, Waits: arpWaits}.WhoHas(ctx)
	for _, a := range more {
		c.f.Answers[a] = found[a]
	}
	return err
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
		if !suspect || !ok || !l.Running() || asked == residentsMost {
			continue
		}
		asked++
		found, err := arp.Query{Index: l.Index, Targets: []netip.Addr{e.Addr}, From: c.f.Address.Addr(), Waits: arpWaits}.WhoHas(ctx)
		if err != nil {
			return err
		}
		if len(found[e.Addr]) == 1 {
			c.f.MACs[e.Addr] = found[e.Addr][0]
		}
	}
	return nil
}
