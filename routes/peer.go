package routes

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes/tunnel"
)

// PeersOf returns the other nodes' blocks of addresses and where packets for them go next,
// as the replicated state says. It is a pure function. A peer without a good address is
// among them, and shown as not adjacent.
func PeersOf(s *ipam.State, self ipam.NodeID) []Peer { return PolicyOf(s).Peers(s, self) }

// Peers is PeersOf under a policy that may differ from the state's.
func (policy Policy) Peers(s *ipam.State, self ipam.NodeID) (peers []Peer) {
	own := SideOf(s, self)
	for sub := range s.Subnets() {
		m, ok := s.Node(sub.Node)
		if !ok || sub.Node == self || sub.State == ipam.SubnetFree {
			continue
		}
		p := Peer{Node: m.Name, Subnet: sub.Prefix, Address: s.LinkOf(m), Quarantined: sub.State == ipam.Quarantined}
		other := SideOf(s, m.ID)
		p.SameLAN, p.Bare = own.LAN == other.LAN, !own.Tunnels || !other.Tunnels
		p.Path, p.Why = Between(own, other, policy)
		p.Distrusted = policy.distrusts(own, other)
		p.IPv6 = policy.ipv6Between(own, other)
		peers = append(peers, p)
	}
	for c, l := range s.Clients() {
		if l.Node == self {
			peers = append(peers, Peer{Node: ClientPeer(c.Name), Subnet: single(l.Addr), Path: Tunnel, Why: "a client of this node", MTU: ClientMTU, Client: true})
		}
	}
	return peers
}

// OtherNetworks returns Wants.Others and Wants.Own of a node. It is a pure function.
func OtherNetworks(s *ipam.State, id ipam.NodeID) (all, own []netip.Prefix) {
	c, _ := s.Cluster()
	for _, n := range c.Networks {
		if n.First() {
			continue
		}
		all = append(all, n.Prefixes()...)
		if sub, ok := s.SubnetIn(n.Name, id); ok {
			own = append(own, sub.Prefix)
		}
	}
	return all, own
}

// ClientMTU is the size of packets that every way to a client carries, wherever it is.
const ClientMTU = 1280

// ClientPeer is what a client of this node is called among its peers; no node has such a name.
func ClientPeer(name string) string { return "client/" + name }

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// TunnelPeers returns whom the tunnel of self is to know: all members that have one, so that a
// way can change without a gap, and its own clients. The relay's peer stands for the subnets
// behind it. It is a pure function.
func TunnelPeers(s *ipam.State, self ipam.NodeID) []tunnel.Peer {
	return PolicyOf(s).TunnelPeers(s, self)
}

// TunnelPeers is the function TunnelPeers under a policy that may differ from the state's.
func (policy Policy) TunnelPeers(s *ipam.State, self ipam.NodeID) (peers []tunnel.Peer) {
	own := SideOf(s, self)
	relay := ipam.NodeID(s.Setting(ipam.SettingRelay))
	var relayed []netip.Prefix
	for m := range s.Nodes() {
		f, ok := s.Facts(m.ID)
		if m.ID == self || m.Removed || !ok || f.Key == ([32]byte{}) {
			continue
		}
		other := SideOf(s, m.ID)
		path, _ := Between(own, other, policy)
		sameLAN := own.LAN == other.LAN
		p := tunnel.Peer{Node: m.Name, Key: f.Key, At: endpoints(m, f, sameLAN), Used: path == Tunnel, Behind: !own.acceptsFrom(other)}
		p.Redials = !other.acceptsFrom(own)
		for sub := range s.SubnetsOf(m.ID) {
			p.Subnets = append(p.Subnets, sub.Prefix)
		}
		mapped := ipv6Subnets(policy.IPv6, p.Subnets...)
		if path == Relay {
			relayed, p.Subnets = append(relayed, p.Subnets...), nil
		}
		if ipv6 := policy.ipv6Between(own, other); ipv6.Path == Relay {
			relayed = append(relayed, mapped...)
		} else if ipv6.Path == Tunnel {
			p.Subnets, p.Used = append(p.Subnets, mapped...), true
		}
		peers = append(peers, p)
	}
	if m, ok := s.Node(relay); ok && len(relayed) > 0 {
		for i := range peers {
			if peers[i].Node == m.Name {
				peers[i].Subnets, peers[i].Used = append(peers[i].Subnets, relayed...), true
			}
		}
	}
	for c, l := range s.Clients() {
		if l.Node == self {
			peers = append(peers, tunnel.Peer{Node: ClientPeer(c.Name), Key: c.Key, Subnets: []netip.Prefix{single(l.Addr)}})
		}
	}
	return peers
}

// PolicyOf is what the cluster asks of all paths.
func PolicyOf(s *ipam.State) Policy {
	relay, _ := s.Facts(ipam.NodeID(s.Setting(ipam.SettingRelay)))
	encrypt := s.Setting(ipam.SettingEncrypt)
	return Policy{
		Encrypt: encrypt == ipam.EncryptAlways, EncryptPublic: encrypt == ipam.EncryptAuto,
		Relay: relay.Key != [32]byte{} && !relay.Hidden, IPv6: s.IPv6(), RelayNoIPv6: relay.NoIPv6,
	}
}

// endpoints are where a node's tunnel may answer, the likeliest first. On the same LAN that is
// its link address. From elsewhere it is the address that all use, and a hidden node has none.
func endpoints(m ipam.Node, f ipam.Facts, sameLAN bool) (at []netip.AddrPort) {
	public, _ := netip.ParseAddrPort(m.Address)
	var addrs []netip.Addr
	if sameLAN {
		addrs = append(addrs, f.Link)
	}
	if !f.Hidden {
		addrs = append(addrs, public.Addr(), f.Link)
	}
	for _, a := range addrs {
		if p := netip.AddrPortFrom(a, f.Port); a.IsValid() && !slices.Contains(at, p) {
			at = append(at, p)
		}
	}
	return at
}

// SideOf returns what the paths of a node depend on, as the argument of Between.
func SideOf(s *ipam.State, id ipam.NodeID) Side {
	m, _ := s.Node(id)
	f, _ := s.Facts(id)
	router, _ := s.RouterOf(id)
	return Side{
		LAN: f.LAN, Tunnels: f.Key != [32]byte{}, Hidden: f.Hidden, UnreachedFrom: f.UnreachedFrom, Routed: router.IsValid(),
		NoIPv6: f.NoIPv6, Public: isPublic(s.LinkOf(m)), IsRelay: id != "" && s.Setting(ipam.SettingRelay) == string(id),
	}
}

// isPublic reports whether addr is a unicast address outside the private ranges. Both ends of a path must agree on the
// result, so a change needs a new value of ipam.SettingEncrypt.
func isPublic(addr netip.Addr) bool {
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !sharedAddressSpace.Contains(addr.Unmap())
}

// sharedAddressSpace is the range of RFC 6598, which carrier-grade NATs and VPNs use.
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

// NeedsRelay reports whether some pair of nodes has no path without a relay. It is a pure function.
func NeedsRelay(s *ipam.State) bool {
	policy := Policy{Encrypt: PolicyOf(s).Encrypt || s.IPv6().IsValid(), Relay: true}
	// An upgraded cluster without a value gets its relay before the default is stored.
	policy.EncryptPublic = s.Setting(ipam.SettingEncrypt) != ipam.EncryptRemote
	var undialled []Side // distinct
	for m := range s.Nodes() {
		side := SideOf(s, m.ID)
		side.IsRelay = false // The present relay may be the node that needs one.
		if m.Removed || !side.Hidden && side.UnreachedFrom == "" {
			continue
		}
		for _, other := range undialled {
			if path, _ := Between(side, other, policy); path == Relay {
				return true
			}
		}
		if !slices.Contains(undialled, side) {
			undialled = append(undialled, side)
		}
	}
	return false
}

// RouterOf returns the router to which self sends what it has no other route for; zero: none,
// also where nothing may leave the node in plain text.
func RouterOf(s *ipam.State, self ipam.NodeID) netip.Addr { return PolicyOf(s).Router(s, self) }

// Router is RouterOf under a policy that may differ from the state's.
func (policy Policy) Router(s *ipam.State, self ipam.NodeID) netip.Addr {
	if policy.Encrypt || policy.distrusts(SideOf(s, self), Side{}) {
		return netip.Addr{}
	}
	router, _ := s.RouterOf(self)
	return router
}

// ExposedPeers returns the nodes with which self exchanges plain packets that encrypt=auto would forbid. It is a pure
// function.
func ExposedPeers(s *ipam.State, self ipam.NodeID) (peers []ipam.Node) {
	own, policy, auto := SideOf(s, self), PolicyOf(s), Policy{EncryptPublic: true}
	for m := range s.Nodes() {
		if m.ID == self || m.Removed || m.Role == ipam.RoleRouter {
			continue
		}
		other := SideOf(s, m.ID)
		if path, _ := Between(own, other, policy); path.Plain() && auto.distrusts(own, other) {
			peers = append(peers, m)
		}
	}
	return peers
}
