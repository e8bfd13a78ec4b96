package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/ipam"
)

// This file names the paths that no grant and no allow-list opens: those to laptops, and from containers to the addresses
// that hosts have in the cluster. Package noderules closes them.

// closePath sets f.Closed if this node refuses the connection. It needs the IPv4 addresses of both ends.
func (b *Backend) closePath(p *parts, f *trace.Facts, viaTunnel bool) {
	from, to := f.Local, f.Remote
	if f.Answering {
		from, to = to, from
	}
	if from.Kind == api.TraceHost || p.isClient(from.Address) {
		return
	}
	toHost := to.Kind == api.TraceHost && p.isClusterAddress(to.Address)
	isMetrics := f.Port != 0 && netip.AddrPortFrom(to.Address, f.Port) == b.cfg.OpenMetrics()
	switch {
	case p.isClient(to.Address) && (!f.Answering || from.Kind == api.TraceOutside):
		f.Closed = trace.Policy{
			Rule: "only nodes and other laptops and phones may connect to a laptop or phone",
			Fix:  cause.Fix{Text: "let the laptop or phone open the connection"},
		}
	case !toHost || isMetrics:
	case f.Answering && viaTunnel:
		f.Closed = trace.Policy{Rule: "a container does not reach another node's programs through the tunnel", Fix: b.hostServiceFix(p, from.Address, f.Port)}
	case !f.Answering && f.Secondary && !viaTunnel && b.dropsSecondary(p, f):
		f.Closed = trace.Policy{
			Rule: "the container's default route is not Stellar's, so it does not reach a host at that host's address in the cluster",
			Fix:  cause.Fix{Text: "let it use the host's LAN or public address, by the name " + nodeDomainName(to.Node)},
		}
	default:
	}
	if f.Closed.Rule != "" { // A grant or an allow-list would not help.
		f.Isolation, f.Ingress = trace.Policy{}, trace.Policy{}
	}
}

// dropsSecondary reports whether a secondary endpoint's request to a host's address in the cluster is dropped. Another node
// is assumed to serve its metrics at the same port as this node.
func (b *Backend) dropsSecondary(p *parts, f *trace.Facts) bool {
	if f.SameNode {
		return p.routesThroughStellar(f)
	}
	return f.Port == 0 || f.Port != b.cfg.MetricsAddress().Port()
}

// routesThroughStellar reports whether a secondary endpoint has a route to a host's address. It has one for the default
// network, which includes the nodes' addresses, if it is in that network or a grant joins the two networks.
func (p *parts) routesThroughStellar(f *trace.Facts) bool {
	if f.Remote.Kind != api.TraceHost || !p.isClusterAddress(f.Remote.Address) {
		return false
	}
	own, _ := p.networkOf(f.Local.Address)
	var t topology
	p.View(func(s *ipam.State) { t = topologyOf(s) })
	return min(t.route(own.Name, ipam.DefaultNetwork), t.route(ipam.DefaultNetwork, own.Name)) <= granted
}

// hostServiceFix returns the fix that opens a TCP port of this host to a container's network. port may be 0.
func (b *Backend) hostServiceFix(p *parts, container netip.Addr, port uint16) cause.Fix {
	n, _ := p.networkOf(container)
	network := cmp.Or(n.Name, ipam.DefaultNetwork)
	if !p.serves(network, b.id.Name) {
		return cause.Fix{Text: fmt.Sprintf("node %s cannot add a service to network %s, so also put the container in a network that is used on that node; then trace again", b.id.Name, network)}
	}
	host := trace.LAN{Node: b.id.Name, Neighbour: lan.Neighbour{IsOwn: true}, Network: network, Port: port, Services: p.External.Services()}
	return cause.Fix{Text: host.Fix()}
}
