package check

import (
	"context"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// guardLooks is how many times the ruleset is inspected before a rule counts as missing. The inspections are `settle`
// apart, because a running agent restores a rule within about a second.
const (
	guardLooks        = 7
	guardLooksNoAgent = 2
)

// peerSources learns what the firewall's rules depend on: from which addresses the cut-off peers call, and which ipsets
// contain the addresses of peers and clients.
func (c *collector) peerSources(ctx context.Context) (err error) {
	var callers map[string]netip.Addr
	if names := c.f.uncertainCallers(); names != nil && c.g.Callers != nil {
		callers, err = c.g.Callers(ctx, names)
	}
	var sources []netip.Addr
	for i := range c.f.Peers {
		p := &c.f.Peers[i]
		p.Calling = callers[p.Name]
		sources = append(sources, p.source())
	}
	if c.f.Waiting != nil {
		for _, listed := range c.f.Waiting.Listed {
			sources = append(sources, listed.source())
		}
	}
	for _, client := range c.f.Clients {
		sources = append(sources, client.Contact.Endpoint.Addr())
	}
	host.ResolveIPSets(&c.f.Filters, slices.DeleteFunc(sources, func(a netip.Addr) bool { return !a.Is4() }))
	return err
}

// ExplainTunnel refines the finding about a silent tunnel: it names the rule of this host's firewall that keeps the tunnel
// down, or else the other firewalls. g needs this node's ports, the peer as its only peer, and that finding.
func ExplainTunnel(ctx context.Context, g Given) cause.Finding {
	f, silent := g.Facts, g.Tunnels[0]
	if err := f.openSnapshot(); err != nil {
		return silent
	}
	defer f.Close()
	c := &collector{f: &f, g: g}
	c.uplinks()
	if err := f.ReadFilters(ctx); err != nil {
		return silent
	}
	_ = c.peerSources(ctx) // Without a capture, the peer's last known address counts.
	p := f.Peers[0]
	b := f.blockedCallsOf(p)
	if !b.udp {
		if rule, blocked := f.ruleBlockingTunnel(p); blocked {
			return rule
		}
		return f.beyondOwnFirewall(silent, p)
	}
	found := b.finding()
	if !p.BehindNAT {
		found.Code = cause.UDPFiltered // This node dials the peer, so the rule does not explain a silent agent.
	}
	return found
}

// guard looks at our own tables. Without a container they keep nobody from anything.
func (c *collector) guard(ctx context.Context) error {
	if !c.f.Subnet.IsValid() || len(c.f.Endpoints) == 0 {
		return nil
	}
	mode, looks := ipam.ModeBridge, guardLooks
	if c.f.Routed {
		mode = ipam.ModeRouted
	}
	if c.f.AgentDown != "" {
		looks = guardLooksNoAgent
	}
	lacks, err := netsetup.LookGuard(-1, mode)
	for try := 1; err == nil && try < looks && !lacks.Complete(); try++ {
		if !chans.Sleep(ctx, settle) {
			return ctx.Err()
		}
		var later netsetup.Guard
		later, err = netsetup.LookGuard(-1, mode)
		lacks = lacks.Still(later)
	}
	if err != nil {
		return err // what was seen before may have been a moment's
	}
	c.f.Guard = lacks
	return nil
}
