package membership

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

const (
	// candidatesFile is inside the data directory.
	candidatesFile = "candidates.json"
	// maxRelays is how many servers a control call tries as its relay.
	maxRelays = 3
)

// route returns what the replicated state says about the ways to another node.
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
		r.Hidden = theirs.Hidden && theirs.LAN != own.LAN
		// A private address that its neighbours can dial is as good as hidden from outside.
		outside := theirs.LAN != own.LAN && !hasPublic(m) && (own.Hidden || hasPublic(self))
		relayed = theirs.Hidden || outside
	})
	if relayed {
		r.Relays = slices.DeleteFunc(n.servers(), func(server ipam.NodeID) bool { return server == id })
		// The server that this node follows is known to be up.
		if i := slices.Index(r.Relays, n.Store.Stats().Following); i > 0 {
			r.Relays[0], r.Relays[i] = r.Relays[i], r.Relays[0]
		}
		r.Relays = r.Relays[:min(len(r.Relays), maxRelays)]
	}
	return r
}

// servers returns the other servers in Raft that can be dialled, in the order of their joining.
func (n *Member) servers() (ids []ipam.NodeID) {
	peers := n.Store.Peers()
	n.Store.View(func(s *ipam.State) {
		for _, other := range peers {
			m, _ := s.Node(other.ID)
			if f, _ := s.Facts(other.ID); other.ID != n.id.ID && !m.Removed && m.Role != ipam.RoleNode && !f.Hidden {
				ids = append(ids, other.ID)
			}
		}
	})
	return ids
}

// listedAddresses returns a node's candidates in the replicated state: the address that it
// publishes, and the one on its link. That one is first for a node that seems to be near.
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

func hasPublic(m ipam.Node) bool {
	at, _ := netip.ParseAddrPort(m.Address)
	return candidates.Public(at.Addr())
}

// inSubnet reports whether addr is in a subnet that a node has. A network's whole range would be
// too much: hosts may have addresses in its reserved parts.
func inSubnet(s *ipam.State, addr netip.Addr) bool {
	c, _ := s.Cluster()
	return slices.ContainsFunc(c.Networks, func(net ipam.Network) bool {
		if !net.Prefix.Contains(addr) {
			return false
		}
		sub, ok := s.Subnet(ipam.SubnetKey{Network: net.Name, Prefix: netip.PrefixFrom(addr, net.SubnetBits).Masked()})
		return ok && sub.State != ipam.SubnetFree
	})
}

// Endpoints returns the IP addresses at which another node's tunnel may answer, best first. That
// TCP has worked at one says nothing about UDP, so all are to be tried. It does not block, and
// must not be called inside View.
func (n *Member) Endpoints(id ipam.NodeID) (ips []netip.Addr) {
	n.Store.View(func(s *ipam.State) {
		m, _ := s.Node(id)
		theirs, _ := s.Facts(id)
		own, _ := s.Facts(n.id.ID)
		ips = slices.DeleteFunc(n.book.IPs(id, listedAddresses(m, theirs, own)), func(a netip.Addr) bool {
			return a != theirs.Link && inSubnet(s, a)
		})
	})
	return ips
}

// heardFrom records the address that a node has announced. The leader may be unable to write it
// down: without that node there may be no quorum.
func (n *Member) heardFrom(id ipam.NodeID, address string) {
	at, err := netip.ParseAddrPort(address)
	if err == nil && !slices.Contains(n.book.List(id, n.route(id).Listed), address) {
		n.book.Observed(id, at)
	}
}

// keepCandidates stores the candidates, without those of removed nodes, until ctx ends.
func (n *Member) keepCandidates(ctx context.Context) error {
	n.book.Run(ctx, n.log, func() {
		n.book.Forget(func(id ipam.NodeID) (removed bool) {
			n.Store.View(func(s *ipam.State) {
				m, _ := s.Node(id)
				removed = m.Removed
			})
			return removed
		})
		if n.opts.CandidatesChanged != nil {
			n.opts.CandidatesChanged()
		}
	})
	return nil
}

// rememberTyped stores an address of `cluster join` as a candidate of the member that has answered
// there. It stays on this node.
func (n *Self) rememberTyped(member pki.Identity, address string) error {
	n.book.Typed(member.Node, address, member.Role == pki.RoleServer)
	return n.book.Save()
}

// addCandidate is `cluster join` on a member: whichever member answers at the address is dialled
// there from now on. tokenCluster is the cluster of the token, "" without one.
func (n *Self) addCandidate(ctx context.Context, tokenCluster string, s api.JoinSpec) (api.Joined, error) {
	member := fmt.Errorf("%w: this node has a cluster already", ipam.ErrAlreadyInitialized)
	tls := n.certs.Load()
	if tls == nil {
		var err error
		if tls, err = n.openTLS(); err != nil {
			return api.Joined{}, err
		}
	}
	own, ok := tls.Identity()
	if !ok || tokenCluster != "" && tokenCluster != own.Cluster || s.Replace != "" || errors.Is(n.fence.get(), errRemoved) {
		return api.Joined{}, member
	}
	if err := tls.Check(); err != nil {
		return api.Joined{}, api.Errorf(api.CodeConflict, "%w", err).WithHint("join with a fresh token: stellar cluster join " + s.Address + " --token-file FILE")
	}
	port, err := peer.NewCaller(peer.Config{TLS: tls, Logger: n.log})
	if err != nil {
		return api.Joined{}, err
	}
	defer port.Close()
	out := api.Joined{Cluster: own.Cluster, Node: n.id.Name, Role: own.Role.String(), Warnings: []string{}}
	other, err := port.Identify(ctx, s.Address)
	switch {
	case errors.Is(err, ipam.ErrNodeRemoved):
		return api.Joined{}, member
	case other.Node == n.id.ID:
		return api.Joined{}, fmt.Errorf("%w, and %s is its own address", member, s.Address)
	case other.Node != "":
		if err != nil {
			out.Warnings = append(out.Warnings, err.Error())
		}
	case errors.Is(err, pki.ErrUntrusted), errors.Is(err, pki.ErrOtherCluster):
		return api.Joined{}, fmt.Errorf("%w, and the node at %s belongs to another one", member, s.Address)
	default:
		return api.Joined{}, api.Errorf(api.CodeUnreachable, "no member of this node's cluster answers: %w", err)
	}
	if err := n.rememberTyped(other, s.Address); err != nil {
		return api.Joined{}, err
	}
	n.log.Info("added an address of a member", "node", other.Name, "address", s.Address)
	out.Warnings = append(out.Warnings, fmt.Sprintf("this node is a member already; it now dials %s at %s too", other.Name, s.Address))
	if h, ok := n.Remembered(); ok {
		out.Network, out.Subnet = h.Network.Prefix, h.Subnet.Prefix
	}
	return out, nil
}
