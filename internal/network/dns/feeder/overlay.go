package feeder

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// overlay puts what nodes report about their own endpoints over the base. Methods that change
// it return the addresses whose host may have changed.
type overlay struct {
	self      ipam.NodeID
	own       Report
	peers     map[ipam.NodeID]zone.Peer
	overrides map[netip.Addr]override
}

// override is an address at which a peer's report differs from the base. It lasts until the
// replicated state agrees, which is later than the leader's return.
type override struct {
	node ipam.NodeID
	host zone.Host // zero: the address has none
	// base is what the base had at the last fetch; nil if the override is from the saved zone.
	base *zone.Host
}

// host returns the zone's host at addr, the zero Host if there is none.
func (o *overlay) host(b base, addr netip.Addr) zone.Host {
	if over, ok := o.overrides[addr]; ok {
		return over.host
	}
	h := b.host(addr)
	if h.Node != "" && h.Node != o.self {
		return h // also in a subnet that this node has lost
	}
	if own, ok := o.own.Hosts[addr]; ok || o.own.covers(addr) {
		return own
	}
	return h
}

// hosts returns all hosts of the zone.
func (o *overlay) hosts(b base) (all []zone.Host) {
	add := func(addr netip.Addr) {
		if h := o.host(b, addr); h.Name != "" {
			all = append(all, h)
		}
	}
	extra := map[netip.Addr]bool{}
	for addr := range o.own.Hosts {
		extra[addr] = true
	}
	for addr := range o.overrides {
		extra[addr] = true
	}
	for addr := range b.addrs() {
		delete(extra, addr)
		add(addr)
	}
	for addr := range extra {
		add(addr)
	}
	return all
}

// setOwn replaces this node's report, which was made of the observation last, nil at first.
func (o *overlay) setOwn(last, next *observation) (changed []netip.Addr) {
	if last == nil {
		last, o.own.Hosts = &observation{}, map[netip.Addr]zone.Host{}
	}
	for addr := range last.attached {
		if next.attached[addr] == nil {
			delete(o.own.Hosts, addr)
			changed = append(changed, addr)
		}
	}
	for addr, e := range next.attached {
		if was := last.attached[addr]; was != e && (was == nil || !e.host.Equal(was.host)) {
			o.own.Hosts[addr] = e.host
			changed = append(changed, addr)
		}
	}
	o.own.Subnets = next.subnets
	return changed
}

// SetPeers replaces the peers, and drops the overrides in subnets that their node has lost, or
// that it can no longer be asked about.
func (o *overlay) setPeers(peers []zone.Peer) (changed []netip.Addr) {
	o.peers = make(map[ipam.NodeID]zone.Peer, len(peers))
	for _, p := range peers {
		o.peers[p.ID] = p
	}
	return o.drop(func(addr netip.Addr, over override) bool {
		p := o.peers[over.node]
		_, holds := p.SubnetOf(addr)
		return !holds || len(p.Addrs) == 0
	})
}

// setReport takes a peer's report. Unless add is set, it only updates existing overrides: what
// a peer with a leader changes from now on arrives sooner by replication.
func (o *overlay) setReport(b base, p zone.Peer, r Report, add bool) (changed []netip.Addr) {
	addrs := o.overridden(p.ID)
	if add {
		addrs = slices.AppendSeq(addrs, maps.Keys(r.Hosts))
		for _, k := range p.Subnets {
			addrs = slices.AppendSeq(addrs, b.addrsIn(k))
		}
	}
	for _, addr := range addrs {
		if !r.covers(addr) {
			continue
		}
		h, below := r.Hosts[addr], b.host(addr)
		old, had := o.overrides[addr]
		switch agrees := h.Equal(below); {
		case agrees && !had:
		case agrees && b.saved == nil: // the saved zone contains the overrides: its agreement proves nothing
			delete(o.overrides, addr)
			changed = append(changed, addr)
		default:
			o.overrides[addr] = override{node: p.ID, host: h, base: &below}
			if !had || !h.Equal(old.host) {
				changed = append(changed, addr)
			}
		}
	}
	return changed
}

// keep makes what a saved zone has at addr an override, if a peer holds the address.
func (o *overlay) keep(z *savedZone, addr netip.Addr) {
	for _, p := range o.peers {
		if _, ok := p.SubnetOf(addr); ok {
			if h := z.hosts[addr]; h.Name == "" || h.Node == p.ID {
				o.overrides[addr] = override{node: p.ID, host: h}
			}
			return
		}
	}
}

// keepAll calls keep wherever the saved zone differs from the base, for the peers that can be
// asked whether it is still right.
func (o *overlay) keepAll(b base, z *savedZone) {
	for _, addr := range slices.AppendSeq(slices.Collect(b.addrs()), maps.Keys(z.hosts)) {
		saved, below := z.hosts[addr], b.host(addr)
		if len(o.peers[cmp.Or(saved.Node, below.Node)].Addrs) > 0 && !saved.Equal(below) {
			o.keep(z, addr)
		}
	}
}

// dropReplicated drops the overrides with which the replicated state agrees. That changes no host.
func (o *overlay) dropReplicated(b base) {
	o.drop(func(addr netip.Addr, over override) bool { return b.saved == nil && over.host.Equal(b.host(addr)) })
}

// dropDoubtful drops the overrides of an unreachable peer that may be older than the base.
func (o *overlay) dropDoubtful(b base, node ipam.NodeID) (changed []netip.Addr) {
	return o.drop(func(addr netip.Addr, over override) bool {
		return over.node == node && (over.base == nil || !over.base.Equal(b.host(addr)))
	})
}

func (o *overlay) drop(match func(netip.Addr, override) bool) (dropped []netip.Addr) {
	for addr, over := range o.overrides {
		if match(addr, over) {
			delete(o.overrides, addr)
			dropped = append(dropped, addr)
		}
	}
	return dropped
}

// overridden returns the addresses of a peer's overrides.
func (o *overlay) overridden(node ipam.NodeID) (addrs []netip.Addr) {
	for addr, over := range o.overrides {
		if over.node == node {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
