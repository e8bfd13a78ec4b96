package feeder

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// overlay keeps the zone current when replication lags behind, for example while there is no leader. It holds what this
// node and its peers report about their own containers. These reports are applied on top of the base, which is the
// replicated state or the saved zone.
//
// Where a method modifies the overlay and returns addresses, the DNS entries at those addresses may have changed.
type overlay struct {
	self      ipam.NodeID
	own       Report
	peers     map[ipam.NodeID]zone.Peer
	overrides map[netip.Addr]override
}

// override is a DNS entry that was fetched directly from a peer. It takes precedence over the replicated or saved entry
// for the same address. It is kept until the replicated state has caught up, which happens some time after a leader is
// elected.
type override struct {
	node ipam.NodeID
	host zone.Host // zero if the peer has no container at the address
	// base is a copy of the replicated or saved entry, taken when the peer last answered. dropStale uses the copy to
	// detect later changes to that entry. base is nil if the override was loaded from the saved zone.
	base *zone.Host
}

// host returns the zone's host at addr, the zero Host if there is none.
func (o *overlay) host(b base, addr netip.Addr) zone.Host {
	if over, ok := o.overrides[addr]; ok {
		return over.host
	}
	h := b.host(addr)
	if h.Node != "" && h.Node != o.self {
		return h // Another node's host wins, even in a subnet that this node used to own.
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

// setOwn updates the DNS entries of this node's own containers, and returns the addresses whose entries changed. last
// and next are the previous and the current snapshot of the node's endpoints. On the first call, last is nil.
func (o *overlay) setOwn(last, next *observation) (changed []netip.Addr) {
	if last == nil {
		last, o.own.Hosts = &observation{}, map[netip.Addr]zone.Host{}
	}
	changed = slices.Concat(changedOffers(last.attached, next.attached), changedOffers(last.unattached, next.unattached))
	for _, addr := range changed {
		delete(o.own.Hosts, addr)
		if e := next.attached[addr]; e != nil {
			o.own.Hosts[addr] = e.host
		}
	}
	o.own.Subnets = next.subnets
	return changed
}

// changedOffers returns the addresses whose hosts differ.
func changedOffers(last, next map[netip.Addr]*offer) (changed []netip.Addr) {
	for addr := range last {
		if next[addr] == nil {
			changed = append(changed, addr)
		}
	}
	for addr, e := range next {
		if was := last[addr]; was != e && (was == nil || !e.host.Equal(was.host)) {
			changed = append(changed, addr)
		}
	}
	return changed
}

// setPeers replaces the list of peers. It drops an override if the peer no longer owns the subnet, or no longer has an
// address to fetch reports from.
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

// setReport compares a peer's report with b, and stores the entries that differ as overrides. It returns the addresses
// whose entries may have changed.
//
// If add is false, existing overrides are updated or removed, but none are created. The caller passes false while both
// nodes know a leader, because new changes then arrive sooner through replication than through reports.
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
		case agrees && b.saved == nil: // Only the replicated state can confirm an override, because the saved zone includes it.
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

// overrideFromSaved makes the saved zone's entry for addr take precedence over the replicated state. It does nothing
// unless addr is in a peer's subnet.
func (o *overlay) overrideFromSaved(z *savedZone, addr netip.Addr) {
	for _, p := range o.peers {
		if _, ok := p.SubnetOf(addr); ok {
			if h := z.hosts[addr]; h.Name == "" || h.Node == p.ID {
				o.overrides[addr] = override{node: p.ID, host: h}
			}
			return
		}
	}
}

// overrideDifferences makes the saved zone z take precedence wherever it differs from the base data b. It is used after
// the cluster's state was restored, because the restored state may lack running containers.
//
// Each resulting override must later be verified by asking the peer that owns the address. The addresses of peers that
// cannot be asked are therefore skipped.
func (o *overlay) overrideDifferences(b base, z *savedZone) {
	for _, addr := range slices.AppendSeq(slices.Collect(b.addrs()), maps.Keys(z.hosts)) {
		saved, below := z.hosts[addr], b.host(addr)
		if len(o.peers[cmp.Or(saved.Node, below.Node)].Addrs) > 0 && !saved.Equal(below) {
			o.overrideFromSaved(z, addr)
		}
	}
}

// dropReplicated drops the overrides that now match the replicated state. The resulting zone stays the same.
func (o *overlay) dropReplicated(b base) {
	o.drop(func(addr netip.Addr, over override) bool { return b.saved == nil && over.host.Equal(b.host(addr)) })
}

// dropStale discards possibly outdated DNS entries that were fetched from a peer. It is called when that peer has
// become unreachable. An entry is discarded if b's entry for the same address has changed since the fetch. Entries that
// were loaded from the saved zone are always discarded, because there is nothing to compare with.
func (o *overlay) dropStale(b base, node ipam.NodeID) (changed []netip.Addr) {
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

func (o *overlay) overridden(node ipam.NodeID) (addrs []netip.Addr) {
	for addr, over := range o.overrides {
		if over.node == node {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
