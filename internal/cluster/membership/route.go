package membership

import (
	"context"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// candidatesFile is the file in the data directory that stores the other nodes' addresses.
const candidatesFile = "candidates.json"

// maxRelays is the maximum number of servers that are tried as relays for an API call.
const maxRelays = 3

// route returns the addresses and relays through which another node can be reached, according to the replicated state.
func (n *Member) route(id ipam.NodeID) (r peer.Route) {
	if n.Store == nil {
		return r
	}
	relayed := false
	n.Store.View(func(s *ipam.State) {
		m, _ := s.Node(id)
		self, _ := s.Node(n.id.ID)
		theirs, _ := s.Facts(id)
		own, _ := s.Facts(n.id.ID)
		r.Listed = listedAddresses(m, theirs, own)
		r.Hidden = !theirs.AcceptsFrom(own.LAN)
		// If the target has only a private address on another LAN, this node probably needs a relay to reach it. The
		// Hidden flag can miss this case, because a server on the target's own LAN can dial the target.
		onOtherPrivateLAN := theirs.LAN != own.LAN && !HasPublic(m)
		outside := onOtherPrivateLAN && (own.Hidden || HasPublic(self))
		relayed = theirs.Hidden || r.Hidden || outside
	})
	if relayed {
		r.Relays = slices.DeleteFunc(n.Servers(), func(server ipam.NodeID) bool { return server == id })
		// If this node is following a server, try that server first, because it is known to be up.
		if i := slices.Index(r.Relays, n.Store.QuickStats().Following); i > 0 {
			r.Relays[0], r.Relays[i] = r.Relays[i], r.Relays[0]
		}
		r.Relays = r.Relays[:min(len(r.Relays), maxRelays)]
	}
	return r
}

// Servers returns the other servers in Raft's configuration, oldest member first. It omits servers behind a NAT,
// because they cannot be dialled.
func (n *Member) Servers() (ids []ipam.NodeID) {
	peers := n.Store.Peers()
	n.Store.View(func(s *ipam.State) {
		for _, other := range peers {
			m, _ := s.Node(other.ID)
			f, _ := s.Facts(other.ID)
			isServer := !m.Removed && m.Role != ipam.RoleNode
			if other.ID != n.id.ID && isServer && !f.Hidden {
				ids = append(ids, other.ID)
			}
		}
	})
	return ids
}

// listedAddresses returns the addresses that the replicated state lists for m: its published address and its address on
// its local network (theirs.Link). The local address comes first if m seems to share a private network with this node.
func listedAddresses(m ipam.Node, theirs, own ipam.Facts) []string {
	published, err := netip.ParseAddrPort(m.Address)
	if err != nil {
		return nil
	}
	if !theirs.Link.IsGlobalUnicast() || theirs.Link == published.Addr() {
		return []string{m.Address}
	}
	link := netip.AddrPortFrom(theirs.Link, published.Port()).String()
	const nearBits = 16 // the usual size of a provider's private network
	if !own.Hidden && netip.PrefixFrom(own.Link, nearBits).Contains(theirs.Link) {
		return []string{link, m.Address}
	}
	return []string{m.Address, link}
}

// HasPublic reports whether a node publishes a public address.
func HasPublic(m ipam.Node) bool {
	at, _ := netip.ParseAddrPort(m.Address)
	return candidates.Public(at.Addr())
}

// InSubnet reports whether addr lies in a subnet that is allocated to a node. It does not test the network's whole
// range, because hosts may have addresses in the reserved parts.
func InSubnet(s *ipam.State, addr netip.Addr) bool {
	c, _ := s.Cluster()
	return slices.ContainsFunc(c.Networks, func(net ipam.Network) bool {
		if !net.Contains(addr) {
			return false
		}
		sub, ok := s.Subnet(ipam.SubnetKey{Network: net.Name, Prefix: netip.PrefixFrom(addr, net.SubnetBits).Masked()})
		return ok && sub.State != ipam.SubnetFree
	})
}

// Endpoints returns the IP addresses at which another node's tunnel may answer, best first. The ranking is based on TCP
// connections, but the tunnel uses UDP. The caller should therefore try every address, in case a firewall blocks UDP at
// the first one.
//
// Endpoints does not block, and must not be called inside View.
func (n *Member) Endpoints(id ipam.NodeID) (ips []netip.Addr) {
	n.Store.View(func(s *ipam.State) {
		m, _ := s.Node(id)
		theirs, _ := s.Facts(id)
		own, _ := s.Facts(n.id.ID)
		ips = slices.DeleteFunc(n.Book.IPs(id, listedAddresses(m, theirs, own)), func(a netip.Addr) bool {
			return a != theirs.Link && InSubnet(s, a)
		})
	})
	return ips
}

// heardFrom adds a node's announced address to the local address book. It does not wait for the address to be
// replicated, because the cluster may have no quorum until that node is reached.
func (n *Member) heardFrom(id ipam.NodeID, address string) {
	at, err := netip.ParseAddrPort(address)
	if err == nil && !slices.Contains(n.Book.List(id, n.route(id).Listed), address) {
		n.Book.Observed(id, at)
	}
}

// keepCandidates saves the other nodes' addresses whenever they change, and forgets removed nodes. It runs until ctx
// ends.
func (n *Member) keepCandidates(ctx context.Context) error {
	n.Book.Run(ctx, n.log, func() {
		n.Book.Forget(func(id ipam.NodeID) bool { return n.Node(id).Removed })
		if n.opts.CandidatesChanged != nil {
			n.opts.CandidatesChanged()
		}
	})
	return nil
}
