package dns

import (
	"cmp"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

// fetchLevel is the first ipam.Level whose nodes serve their Report.
const fetchLevel = 3

// Origin says where a zone's content comes from. The server only stores it, for the next agent.
// In an update, a zero Position and nil lists mean "as before".
type Origin struct {
	// Position is zero in a zone that an earlier release saved.
	Position replica.Position `json:"position,omitzero"`
	Peers    []Peer           `json:"peers"`
	// Fetched are the addresses for which a peer's report overrides the replicated state.
	Fetched []netip.Addr `json:"fetched"`
}

func (o *Origin) merge(u Origin) {
	o.Position = cmp.Or(u.Position, o.Position)
	if u.Peers != nil {
		o.Peers = u.Peers
	}
	if u.Fetched != nil {
		o.Fetched = u.Fetched
	}
}

// Peer is another node that holds subnets.
type Peer struct {
	ID ipam.NodeID `json:"id"`
	// Addrs are where it may serve its Report; none if its version does not.
	Addrs   []netip.AddrPort `json:"addrs,omitempty"`
	Subnets []ipam.SubnetKey `json:"subnets"`
}

// subnetOf returns the peer's subnet that contains addr.
func (p Peer) subnetOf(addr netip.Addr) (ipam.SubnetKey, bool) {
	for _, k := range p.Subnets {
		if k.Prefix.Contains(addr) {
			return k, true
		}
	}
	return ipam.SubnetKey{}, false
}

// peersOf returns the peers of the node self. The result is not nil.
func peersOf(s *ipam.State, self ipam.NodeID) []Peer {
	peers := []Peer{}
	own, _ := s.Facts(self)
	for n := range s.Nodes() {
		if n.ID == self || n.Removed {
			continue
		}
		p := Peer{ID: n.ID}
		for sub := range s.SubnetsOf(n.ID) {
			p.Subnets = append(p.Subnets, sub.SubnetKey)
		}
		if at, err := netip.ParseAddrPort(n.Address); err == nil && n.Version.Level() >= fetchLevel {
			p.Addrs = []netip.AddrPort{at}
			if facts, _ := s.Facts(n.ID); facts.LAN == own.LAN { // reachable while the uplink is down
				p.Addrs = slices.Compact([]netip.AddrPort{netip.AddrPortFrom(s.LinkOf(n), at.Port()), at})
			}
		}
		if len(p.Subnets) > 0 {
			peers = append(peers, p)
		}
	}
	return peers
}
