package diagnose

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// clientNamespace marks an end of a trace that is a WireGuard client, as in client/laptop. Between
// nodes such an end has the kind of a container, which it is for all nodes but its own.
const clientNamespace = "client"

// clients returns the WireGuard clients of this node.
func (p *parts) clients() (out []check.Client) {
	p.View(func(s *ipam.State) {
		for c, l := range s.Clients() {
			if l.Node == p.Subnet.Node {
				out = append(out, check.Client{Name: c.Name, Addr: l.Addr})
			}
		}
	})
	if len(out) == 0 {
		return nil
	}
	contacts, _ := p.Ways.Look() // a broken device is a finding of its own
	for i, c := range out {
		if k := slices.IndexFunc(contacts, func(t tunnel.Contact) bool { return t.Node == routes.ClientPeer(c.Name) }); k >= 0 {
			out[i].Contact, out[i].Connected = contacts[k], contacts[k].Alive(time.Now())
		}
	}
	return out
}

// isClient reports whether an address is that of any node's WireGuard client.
func (p *parts) isClient(a netip.Addr) (yes bool) {
	p.View(func(s *ipam.State) {
		l, ok := s.Lease(a)
		yes = ok && l.Owner.Kind == ipam.OwnerClient
	})
	return yes
}

// placeClients lets the tunnel stand for the host end of each end that is a client of this node.
func (b *Backend) placeClients(ctx context.Context, p *parts, f *trace.Facts, place *trace.Place) {
	device := b.cfg.Tunnel.Interface
	for _, c := range p.clients() {
		if c.Addr == f.Remote.Address {
			place.RemoteIfname = device
		}
		if c.Addr != f.Local.Address {
			continue
		}
		place.HostIfname, f.Client = device, &trace.Client{Connected: c.Connected, Handshake: c.Contact.Handshake}
		var host check.Facts
		if b.knownPorts(p, &host); !c.Connected && host.CollectFilters(ctx) == nil {
			if closed, ok := host.ClosedToClient(c); ok {
				f.Client.Closed = closed
			}
		}
	}
}

// checkClientEnds refuses a trace of a path that no client has.
func (w *tracing) checkClientEnds(ipv6, probe bool) error {
	for _, ends := range [][2]*traceEnd{{&w.from, &w.to}, {&w.to, &w.from}} {
		client, other := ends[0], ends[1]
		if !client.client {
			continue
		}
		if other.Kind == api.TraceHost && other.byName {
			w.p.View(func(s *ipam.State) { other.Address = reach.SubnetAddress(s, other.id) })
		}
		if ipv6 || !w.p.isClusterAddress(other.Address) {
			return api.Errorf(api.CodeInvalid, "client %s reaches only IPv4 addresses in the cluster's networks", client.Container)
		}
	}
	if w.from.client && probe {
		return api.Errorf(api.CodeInvalid, "cannot send probes from client %s", w.from.Container).WithHint("trace without --probe, or in the other direction")
	}
	return nil
}

// shown returns the end as the result of a trace has it.
func (e traceEnd) shown() api.TraceEnd {
	if e.client {
		e.Kind, e.Namespace = api.TraceClient, ""
	}
	return e.TraceEnd
}
