package zone

import (
	"cmp"
	"net/netip"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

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

// SubnetOf returns the peer's subnet that contains addr.
func (p Peer) SubnetOf(addr netip.Addr) (ipam.SubnetKey, bool) {
	for _, k := range p.Subnets {
		if k.Prefix.Contains(addr) {
			return k, true
		}
	}
	return ipam.SubnetKey{}, false
}
