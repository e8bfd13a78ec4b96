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

// clientNamespace marks a WireGuard client in a trace. A container is written as NAMESPACE/ID, with its containerd
// namespace. A client uses the same form, as in client/laptop.
//
// Trace requests between nodes can thus describe a client as if it were a container. Only the client's own node needs
// to tell the two apart.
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
	contacts, _ := p.Ways.Look() // A broken tunnel device gets a separate finding.
	for i, c := range out {
		if k := slices.IndexFunc(contacts, func(t tunnel.Contact) bool { return t.Node == routes.ClientPeer(c.Name) }); k >= 0 {
			out[i].Contact, out[i].Connected = contacts[k], contacts[k].Alive(time.Now())
		}
	}
	return out
}

// isClient reports whether the address belongs to a WireGuard client of any node.
func (p *parts) isClient(a netip.Addr) (yes bool) {
	p.View(func(s *ipam.State) {
		l, ok := s.Lease(a)
		yes = ok && l.Owner.Kind == ipam.OwnerClient
	})
	return yes
}

// addClients adjusts a trace whose source or destination is a WireGuard client of this node. The tunnel device serves
// as the client's host interface.
func (b *Backend) addClients(ctx context.Context, p *parts, f *trace.Facts) {
	device := b.cfg.Tunnel.Interface
	for _, c := range p.clients() {
		if c.Addr == f.Remote.Address {
			f.RemoteIfname = device
		}
		if c.Addr != f.Local.Address {
			continue
		}
		f.HostIfname, f.Client = device, &trace.Client{Connected: c.Connected, Handshake: c.Contact.Handshake}
		var host check.Facts
		b.knownPorts(p, &host)
		if !c.Connected && host.CollectFilters(ctx) == nil {
			if closed, ok := host.ClosedToClient(c); ok {
				f.Client.Closed = closed
			}
		}
	}
}

// checkClientEnds returns an error if the trace asks for something that a WireGuard client cannot do: use IPv6, reach
// an address outside the cluster, or send probes.
func (w *tracing) checkClientEnds(ipv6, probe bool) error {
	for _, ends := range [][2]*traceEnd{{&w.from, &w.to}, {&w.to, &w.from}} {
		client, other := ends[0], ends[1]
		if !client.isClient {
			continue
		}
		if other.Kind == api.TraceHost && other.byName {
			w.p.View(func(s *ipam.State) { other.Address = reach.SubnetAddress(s, other.nodeID) })
		}
		if ipv6 || !w.p.isClusterAddress(other.Address) {
			return api.Errorf(api.CodeInvalid, "client %s reaches only IPv4 addresses in the cluster's networks", client.Container)
		}
	}
	if w.from.isClient && probe {
		return api.Errorf(api.CodeInvalid, "cannot send probes from client %s", w.from.Container).WithHint("trace without --probe, or in the other direction")
	}
	return nil
}

// shown converts the source or destination to the form in which the trace's result shows it.
func (e traceEnd) shown() api.TraceEnd {
	if e.isClient {
		e.Kind, e.Namespace = api.TraceClient, ""
	}
	return e.TraceEnd
}
