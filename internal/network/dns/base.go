package dns

import (
	"iter"
	"maps"
	"net/netip"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

// savedZone is the zone that the server had when the agent started.
type savedZone struct {
	Update // without Hosts
	hosts  map[netip.Addr]Host
}

func newSavedZone(u Update) *savedZone {
	z := &savedZone{Update: u, hosts: make(map[netip.Addr]Host, len(u.Hosts))}
	for _, h := range u.Hosts {
		z.hosts[h.Addr] = h
	}
	z.Hosts = nil
	return z
}

// base is what the zone has below the nodes' own reports: the replicated state, or the saved
// zone while that is newer.
type base struct {
	state *ipam.State
	saved *savedZone // nil: the state counts
}

// host returns the host at addr, the zero Host if there is none.
func (b base) host(addr netip.Addr) Host {
	if b.saved != nil {
		return b.saved.hosts[addr]
	}
	l, _ := b.state.Lease(addr)
	if h, ok := HostOf(b.state, l); ok {
		return h
	}
	return Host{}
}

// addrs yields every address that may have a host.
func (b base) addrs() iter.Seq[netip.Addr] {
	if b.saved != nil {
		return maps.Keys(b.saved.hosts)
	}
	return func(yield func(netip.Addr) bool) {
		for sub := range b.state.Subnets() {
			for l := range b.state.Leases(sub.SubnetKey) {
				if !yield(l.Addr) {
					return
				}
			}
		}
	}
}

// addrsIn yields every address of a subnet that may have a host.
func (b base) addrsIn(k ipam.SubnetKey) iter.Seq[netip.Addr] {
	return func(yield func(netip.Addr) bool) {
		if b.saved != nil {
			for addr := range b.saved.hosts {
				if k.Prefix.Contains(addr) && !yield(addr) {
					return
				}
			}
			return
		}
		for l := range b.state.Leases(k) {
			if !yield(l.Addr) {
				return
			}
		}
	}
}

// topology returns the networks and the machines.
func (b base) topology() ([]Network, []Machine) {
	if b.saved != nil {
		return b.saved.Networks, b.saved.Machines
	}
	return topologyOf(b.state)
}

func (b base) records() []Record {
	if b.saved != nil {
		return b.saved.Records
	}
	return recordsOf(b.state)
}

func (b base) ipv6() *IPv6 {
	if b.saved != nil && b.saved.IPv6 != nil { // earlier releases saved none
		return b.saved.IPv6
	}
	return ipv6Of(b.state)
}

func (b base) peers(self ipam.NodeID) []Peer {
	if b.saved != nil && len(b.saved.Origin.Peers) > 0 { // earlier releases saved none
		return b.saved.Origin.Peers
	}
	return peersOf(b.state, self)
}

func (b base) position() replica.Position {
	if b.saved != nil {
		return b.saved.Origin.Position
	}
	return replica.PositionOf(b.state)
}
