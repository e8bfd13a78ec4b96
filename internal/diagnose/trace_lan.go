package diagnose

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/internal/linux/natns"
	"stellar.io/stellar/internal/service/externalcheck"
	"stellar.io/stellar/internal/service/portadmin"
)

// lanTimeout is how long a node may take to say whether an address is on its LAN.
const lanTimeout = 5 * time.Second

// isLANAddress reports whether an address can belong to a device on a private IPv4 LAN.
func isLANAddress(a netip.Addr) bool {
	return a.Is4() && publish.IsPrivate(a) && !a.IsLinkLocalUnicast()
}

// meansProgramOfHost reports whether HOST:PORT names a program of a node's host, and not a forwarded port. That is so
// if the node is given by its address on another LAN, and does not forward the port.
func (b *Backend) meansProgramOfHost(ctx context.Context, p *parts, node, host, port string) bool {
	address, err := api.ParseAddress(host)
	if err != nil || !isLANAddress(address) {
		return false
	}
	_, forwarding := p.Forwards.Routes()
	if _, err := portadmin.Find(forwarding.Ports, node, port); api.CodeOf(err) != api.CodeNotFound {
		return false
	}
	end, err := b.traceEndAt(ctx, p, address)
	return err == nil && end.Kind == api.TraceOutside
}

// withOtherLAN corrects a trace whose destination is unreachable because it is on another node's LAN.
func (w *tracing) withOtherLAN(ctx context.Context, t api.Trace) api.Trace {
	leadsToLAN := w.to.Kind == api.TraceOutside && isLANAddress(w.to.Address)
	if !leadsToLAN || !trace.MayBeOtherLAN(t) {
		return t
	}
	lans := trace.OtherLANs(w.from.Node, w.askForLANs(ctx))
	if len(lans) == 0 {
		return t
	}
	if t.Cause != nil {
		return trace.WithOtherLANs(t, lans, true)
	}
	// No packet has been sent so far, and a router may join the two LANs.
	spec, _ := w.specs()
	spec.Probe = true
	side, err := w.ask(ctx, w.from, spec)
	wasProbed := err == nil && side.Probe != nil
	if wasProbed && side.Probe.Received > 0 {
		return t
	}
	return trace.WithOtherLANs(t, lans, wasProbed)
}

// askForLANs asks all nodes whether the destination is on one of their LANs. It omits the nodes that do not answer.
func (w *tracing) askForLANs(ctx context.Context) (responses []api.TraceSide) {
	spec := api.TraceSideSpec{LAN: true, Local: w.to.TraceEnd, Remote: w.from.TraceEnd, Port: w.port}
	ask := func(ctx context.Context, c *client.Client) (api.TraceSide, error) { return c.TraceSide(ctx, spec) }
	for _, a := range membership.AskPeers(ctx, w.p, lanTimeout, ask) {
		if a.Err == nil {
			responses = append(responses, a.Value)
		}
	}
	responses = append(responses, w.b.lanSide(ctx, w.p, spec))
	slices.SortFunc(responses, func(a, b api.TraceSide) int { return cmp.Compare(a.Node, b.Node) })
	return responses
}

// lanSide answers a request with api.TraceSideSpec.LAN.
func (b *Backend) lanSide(ctx context.Context, p *parts, s api.TraceSideSpec) api.TraceSide {
	address := s.Local.Address
	if !isLANAddress(address) {
		return api.TraceSide{Node: b.id.Name}
	}
	if place, _, err := natns.Locate(address); err != nil || place == natns.DockerBridge || place == natns.Broadcast {
		return api.TraceSide{Node: b.id.Name} // `stellar service add` would refuse the address.
	}
	neighbour, err := lan.Lookup(ctx, address)
	if err != nil { // A host without a route to the address does not have it on a LAN.
		return api.TraceSide{Node: b.id.Name}
	}
	l := trace.LAN{Node: b.id.Name, Address: address, Neighbour: neighbour, Network: p.Network.Name, Port: s.Port, Services: p.External.Services()}
	if n, ok := p.networkOf(s.Remote.Address); ok {
		l.Network = n.Name
	}
	if neighbour.IsSilent() {
		l.Macvlan = externalcheck.ExplainMacvlan(ctx, p.Directory, b.id.Name, address, l.Network)
	}
	return l.Side()
}
