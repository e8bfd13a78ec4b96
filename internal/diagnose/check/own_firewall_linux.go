package check

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/probe"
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

// CollectFilters reads only what the ports of this network namespace are judged by.
func (f *Facts) CollectFilters(ctx context.Context) (err error) {
	if err := f.openSnapshot(); err != nil {
		return err
	}
	defer f.Close()
	if some, err := host.FiltersArrivals(ctx); err != nil || !some {
		return err
	}
	return f.ReadFilters(ctx)
}

// ClosedPort says what in this network namespace drops what comes from another node to a TCP port of this
// one, and the command that opens that port and the tunnel's; both are empty where nothing is known to.
func ClosedPort(ctx context.Context, from netip.Addr, at netip.AddrPort, tunnelPort uint16) (what, mend string, err error) {
	f := Facts{Address: at, TunnelPort: tunnelPort}
	if err := f.CollectFilters(ctx); err != nil {
		return "", "", err
	}
	host.ResolveIPSets(&f.Filters, []netip.Addr{from})
	call := f.fromStranger()
	call.Src = from
	if f.closed(call, at.Port(), 0).ports == nil {
		return "", "", nil
	}
	d := f.closed(call, at.Port(), tunnelPort)
	return fmt.Sprintf("%s: %s", d.Where, d.Rule), d.Fix.String(), nil
}

// closedTimeout is how long a node's port may take to refuse a connection after its agent was silent.
const closedTimeout = 1500 * time.Millisecond

// Closed reports whether another node's port neither accepts nor refuses a connection. A firewall then drops the packets,
// or the host is down. Closed also works after the end of ctx.
func Closed(ctx context.Context, a netip.AddrPort) bool {
	return probe.Host().Send(context.WithoutCancel(ctx), probe.TCP{Target: a, Timeout: closedTimeout}).IsLost()
}
