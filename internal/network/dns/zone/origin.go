package zone

import (
	"cmp"
	"net/netip"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

// Origin records which data the zone was built from. The server only stores it, so that a restarted agent can read it back.
// In an update, a zero Position or a nil list means "unchanged".
type Origin struct {
	// Position is zero in a zone that an earlier release saved.
	Position replica.Position `json:"position,omitzero"`
	Peers    []Peer           `json:"peers"`
	// Fetched lists the addresses whose data was fetched directly from a peer. That data overrides the replicated
	// state.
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
	// Addrs lists the addresses from which the peer's report can be fetched.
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
