package ipam

import (
	"errors"
	"fmt"
	"io"
)

// Restore reads a snapshot to its end and returns the state, verified by its
// checksums and by Check. The error wraps ErrSnapshotTruncated,
// ErrSnapshotFormat, ErrSnapshotVersion, ErrSnapshotChecksum or
// ErrSnapshotInvalid, or is the reader's.
func Restore(r io.Reader) (*State, error) {
	f := newFrameReader(r)
	version, index, err := f.header()
	if err != nil {
		return nil, err
	}
	s := New()
	s.index = index
	l := loader{s: s, version: version}
	for {
		payload, err := f.frame()
		if err != nil {
			return nil, err
		}
		if payload == nil {
			break
		}
		if err := l.load(payload); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrSnapshotInvalid, err)
		}
	}
	if l.tag == 0 {
		return nil, fmt.Errorf("%w: no records", ErrSnapshotInvalid)
	}
	// What Check does, in two steps: rebuild trusts the tables.
	if err := s.tables.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshotInvalid, err)
	}
	s.rebuild()
	if err := s.checkDerived(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshotInvalid, err)
	}
	return s, nil
}

// loader puts records into a state; it demands the canonical order.
type loader struct {
	s            *State
	version      uint32   // of the snapshot
	tag          byte     // of the last record
	extended     string   // the network of the last extension
	marked       NodeID   // of the last tagNoIPv6 record
	unreached    NodeID   // of the last tagUnreached record
	lastAAAA     leaseKey // of the last tagAAAA record
	lastPorts    leaseKey // of the last tagLeasePorts record
	lastHostname leaseKey // of the last tagLeaseHostname record
}

func (l *loader) load(payload []byte) error {
	d := &decoder{buf: payload, version: l.version}
	for len(d.buf) > 0 {
		tag := d.byte()
		if tag < l.tag || tag == tagCluster && l.tag == tagCluster || l.tag == 0 && tag != tagCluster {
			return errors.New("tables are out of order")
		}
		l.tag = tag
		if err := l.record(tag, d); err != nil {
			return err
		}
		if d.err != nil {
			return d.err
		}
	}
	return nil
}

func (l *loader) record(tag byte, d *decoder) error {
	s := l.s
	switch tag {
	case tagCluster:
		s.cluster = d.cluster()
		return nil
	case tagNetwork:
		n := d.network()
		return s.networks.add(n.Name, n)
	case tagNode:
		n := d.node()
		return s.nodes.add(n.ID, n)
	case tagSubnet:
		sub := d.subnet()
		sub.Node = l.intern(sub.Node)
		return s.subnets.add(sub.SubnetKey, sub)
	case tagReservation:
		r := d.reservation()
		return s.reservations.add(r.key(), r)
	case tagLease:
		k, r := d.lease()
		return s.leases.add(k, r)
	case tagForgotten:
		id, seq := d.forgotten()
		return s.forgotten.add(l.intern(id), seq)
	case tagRequest:
		id, r := d.request()
		id.Node = l.intern(id.Node)
		return s.requests.add(id, r)
	case tagToken:
		k := d.token()
		return s.tokens.add(k.ID, k)
	case tagFacts:
		f := d.facts()
		return s.facts.add(f.Node, f)
	case tagSetting:
		return s.settings.add(d.text(), d.text())
	case tagService:
		return s.services.add(d.service())
	case tagClient:
		c := d.client()
		return s.clients.add(c.Name, c)
	case tagAccess:
		a := d.access()
		return s.access.add(a.Network, a)
	case tagGrant:
		return s.grants.add(d.grant(), struct{}{})
	case tagAllowFrom:
		return s.allowFrom.add(d.text(), AllowFrom(d.text()))
	case tagLeaseNames:
		return s.leaseNames.add(d.leaseNames())
	case tagRevision:
		return s.revisions.add(d.revision())
	case tagTombstone:
		return s.tombstones.add(d.revision())
	case tagRemovedClient:
		return s.removedClients.add(d.revision())
	case tagExtension:
		return l.extend(d.extension())
	case tagNoIPv6:
		return l.markNoIPv6(NodeID(d.text()))
	case tagAAAA:
		return l.markAAAA(leaseKey{Net: d.uint32(), Addr: d.uint32()})
	case tagPlacement:
		return s.placements.add(d.placement())
	case tagLeasePorts:
		return l.addLeasePorts(d)
	case tagLeaseHostname:
		return l.addLeaseHostname(d)
	case tagUnreached:
		return l.addUnreached(NodeID(d.text()), LANs(d.text()))
	}
	return fmt.Errorf("record of unknown kind %d", tag)
}

// extend adds an extension to the record of its network.
func (l *loader) extend(e Network) error {
	n, ok := l.s.networks.get(e.Name)
	if !ok || !e.extended() || e.Name <= l.extended {
		return fmt.Errorf("stray extension of network %.40q", e.Name)
	}
	n.Added, n.Project, l.extended = e.Added, e.Project, e.Name
	l.s.networks.set(n.Name, n)
	return nil
}

// markNoIPv6 sets Facts.NoIPv6 of a node.
func (l *loader) markNoIPv6(id NodeID) error {
	f, ok := l.s.facts.get(id)
	if !ok || id <= l.marked {
		return fmt.Errorf("stray IPv6 record of node %.40q", id)
	}
	f.NoIPv6, l.marked = true, id
	l.s.facts.set(f.Node, f)
	return nil
}

// addUnreached sets Facts.UnreachedFrom of a node.
func (l *loader) addUnreached(id NodeID, lans LANs) error {
	f, ok := l.s.facts.get(id)
	if !ok || lans == "" || id <= l.unreached {
		return fmt.Errorf("stray list of LANs of node %.40q", id)
	}
	f.UnreachedFrom, l.unreached = lans, id
	l.s.facts.set(f.Node, f)
	return nil
}

// markAAAA sets LeaseNames.AAAA of a lease.
func (l *loader) markAAAA(k leaseKey) error {
	n, ok := l.s.leaseNames.get(k)
	if !ok || l.s.leaseNames.cmp(k, l.lastAAAA) <= 0 {
		return fmt.Errorf("stray AAAA record of %s", uintToAddr(k.Addr))
	}
	n.AAAA, l.lastAAAA = true, k
	l.s.leaseNames.set(k, n)
	return nil
}

// intern returns the node's own string for its id, so that it is stored once.
func (l *loader) intern(id NodeID) NodeID {
	if n, ok := l.s.nodes.get(id); ok {
		return n.ID
	}
	return id
}

// add is set for entries that come in order; it refuses any other.
func (t *tree[K, V]) add(k K, v V) error {
	if last, ok := t.last(); ok && t.cmp(last, k) >= 0 {
		return errors.New("records are out of order")
	}
	t.set(k, v)
	return nil
}
