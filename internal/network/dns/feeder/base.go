package feeder

import (
	"iter"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// savedZone is the zone that the server had when the agent started.
type savedZone struct {
	zone.Update // Update.Hosts is nil, because the hosts are kept in the map below.
	hosts       map[netip.Addr]zone.Host
}

func newSavedZone(u zone.Update) *savedZone {
	z := &savedZone{Update: u, hosts: make(map[netip.Addr]zone.Host, len(u.Hosts))}
	for _, h := range u.Hosts {
		z.hosts[h.Addr] = h
	}
	z.Hosts = nil
	return z
}

// base is the starting point for building the DNS zone. Reports that come directly from nodes are merged on top.
//
// The data normally comes from the cluster's replicated state. If the DNS server's saved zone is newer, base reads that
// zone instead.
type base struct {
	state *ipam.State
	saved *savedZone // nil if the replicated state is the source
}

// host returns the host at addr, or the zero Host if there is none.
func (b base) host(addr netip.Addr) zone.Host {
	if b.saved != nil {
		return b.saved.hosts[addr]
	}
	l, _ := b.state.Lease(addr)
	if h, ok := zone.HostOf(b.state, l); ok {
		return h
	}
	return zone.Host{}
}

// addrs yields every address for which b.host may return a host.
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

// addrsIn yields the addresses that are in use in subnet k. Some of them may be leases without a DNS entry.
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
func (b base) topology(self ipam.NodeID) ([]zone.Network, []zone.Machine) {
	if b.saved != nil {
		return b.saved.Networks, b.saved.Machines
	}
	return topologyOf(b.state, self)
}

func (b base) records() []zone.Record {
	if b.saved != nil {
		return b.saved.Records
	}
	return zone.RecordsOf(b.state)
}

func (b base) ipv6() *zone.IPv6 {
	if b.saved != nil && b.saved.IPv6 != nil { // zones saved by earlier releases lack this field
		return b.saved.IPv6
	}
	return ipv6Of(b.state)
}

func (b base) peers(self ipam.NodeID) []zone.Peer {
	if b.saved != nil && len(b.saved.Origin.Peers) > 0 { // zones saved by earlier releases lack this field
		return b.saved.Origin.Peers
	}
	return peersOf(b.state, self)
}

// placedServices returns the services of the compose projects that span machines. A service's value is true if the
// service is assigned only to other nodes. The result is never nil.
func (b base) placedServices(self ipam.NodeID) zone.PlacedServices {
	if b.saved != nil && b.saved.Placed != nil { // zones saved by earlier releases lack this field
		return b.saved.Placed
	}
	return project.SplitServices(b.state.Placements(), self)
}

// splits returns the compose projects that span machines. The result is never nil.
func (b base) splits() project.Splits {
	if b.saved != nil && b.saved.Splits != nil { // zones saved by earlier releases lack this field
		return b.saved.Splits
	}
	if splits := project.SplitsOf(b.state.Placements()); splits != nil {
		return splits
	}
	return project.Splits{}
}

func (b base) position() replica.Position {
	if b.saved != nil {
		return b.saved.Origin.Position
	}
	return replica.PositionOf(b.state)
}

func ipv6Of(s *ipam.State) *zone.IPv6 {
	return &zone.IPv6{Prefix: s.IPv6Prefix(), On: s.IPv6().IsValid()}
}

// laptopsOf returns the addresses of the laptops and phones that connect to the cluster through node.
func laptopsOf(s *ipam.State, node ipam.NodeID) (addrs []netip.Addr) {
	for _, l := range s.Clients() {
		if l.Node == node {
			addrs = append(addrs, l.Addr)
		}
	}
	return addrs
}

// withPaths returns a copy of m that also describes how self reaches the machine. It fills in LAN, Link, Hidden, Overlay
// and NoPlainPath from the replicated state.
func withPaths(s *ipam.State, self ipam.NodeID, m zone.Machine) zone.Machine {
	f, _ := s.Facts(m.ID)
	m.LAN, m.Link, m.Hidden = f.LAN, f.Link, f.Hidden
	if m.ID != self {
		path, _ := routes.Between(routes.SideOf(s, self), routes.SideOf(s, m.ID), routes.PolicyOf(s))
		m.NoPlainPath = !path.Plain()
	}
	for sub := range s.SubnetsOf(m.ID) {
		switch {
		case sub.Network != ipam.DefaultNetwork:
		case sub.Mode != ipam.ModeRouted:
			m.Overlay = sub.Gateway()
		case f.Key != [32]byte{}: // The node has a WireGuard tunnel, which in routed mode uses the subnet's first address.
			m.Overlay = sub.Prefix.Addr()
		}
	}
	return m
}

// peersOf returns the peers of the node self. The result is not nil.
func peersOf(s *ipam.State, self ipam.NodeID) []zone.Peer {
	peers := []zone.Peer{}
	own, _ := s.Facts(self)
	for n := range s.Nodes() {
		if n.ID == self || n.Removed {
			continue
		}
		p := zone.Peer{ID: n.ID}
		for sub := range s.SubnetsOf(n.ID) {
			p.Subnets = append(p.Subnets, sub.SubnetKey)
		}
		if at, err := netip.ParseAddrPort(n.Address); err == nil {
			p.Addrs = []netip.AddrPort{at}
			// For a peer on the same LAN, list its LAN address first. That address works even while the uplink is down.
			if facts, _ := s.Facts(n.ID); facts.LAN == own.LAN {
				p.Addrs = slices.Compact([]netip.AddrPort{netip.AddrPortFrom(s.LinkOf(n), at.Port()), at})
			}
		}
		if len(p.Subnets) > 0 {
			peers = append(peers, p)
		}
	}
	return peers
}
