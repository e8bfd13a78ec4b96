package networks

import (
	"context"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// Limited reports whether the network refuses any source outside the cluster.
func (n Network) Limited() bool { return n.AllowFrom != "" && n.AllowFrom != ipam.AllowAny }

// limited reports whether any network restricts connections from outside the cluster.
func (p Plan) limited() bool { return slices.ContainsFunc(p.Networks, Network.Limited) }

// setIngress applies the networks' --allow-from settings to the kernel. If the plan is still empty, it keeps the rules of
// the previous agent process.
func (m *Manager) setIngress(ctx context.Context, p Plan) error {
	if len(p.Networks) == 0 {
		return nil
	}
	var in netsetup.Ingress
	for _, n := range p.Networks {
		for _, prefix := range n.Prefixes() {
			in.Networks = append(in.Networks, netsetup.NetworkIngress{Prefix: prefix, AllowFrom: n.AllowFrom.Prefixes()})
		}
	}
	if p.limited() {
		m.cfg.Cluster.Read(func(v replica.View) { in.Members, in.Partial = memberSources(v.State, m.cfg.Node), !v.Complete() })
	}
	return m.cfg.Kernel.SetIngress(ctx, in)
}

// IsMemberSource reports whether addr belongs to another cluster member, as seen from node self. Such addresses are exempt
// from --allow-from.
func IsMemberSource(s *ipam.State, self ipam.NodeID, addr netip.Addr) bool {
	return slices.ContainsFunc(memberSources(s, self), func(p netip.Prefix) bool { return p.Contains(addr) })
}

// memberSources returns the source addresses that other members use: their subnets and, for members reachable without the
// tunnel, their link addresses. Link addresses at other sites are excluded, because an unrelated local device may have the
// same address.
func memberSources(s *ipam.State, self ipam.NodeID) (sources []netip.Prefix) {
	addHost := func(a netip.Addr) {
		if a.Is4() {
			sources = append(sources, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	for _, p := range routes.PeersOf(s, self) {
		if p.Quarantined || p.Client {
			continue
		}
		sources = append(sources, p.Subnet)
		if p.SameLAN || p.Path == routes.Direct || p.Path == routes.Router {
			addHost(p.Address)
		}
	}
	for n := range s.Nodes() {
		if n.Role == ipam.RoleRouter && !n.Removed {
			nextHop, _ := s.RouterOf(self) // a router has an address on each link
			addHost(s.LinkOf(n))
			addHost(nextHop)
		}
	}
	slices.SortFunc(sources, netip.Prefix.Compare)
	return slices.Compact(sources)
}
