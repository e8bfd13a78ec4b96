package ipam

import (
	"crypto/sha256"
	"fmt"
	"io"
)

// Snapshot is the state as it was at one moment. It may be used by any goroutine
// while the state goes on, by one at a time.
type Snapshot struct{ tables tables }

// Snapshot returns the present state in O(1). It may run beside reads, but not beside another Snapshot.
func (s *State) Snapshot() *Snapshot {
	return &Snapshot{tables{
		index:        s.index,
		cluster:      s.cluster,
		networks:     s.networks.snapshot(),
		nodes:        s.nodes.snapshot(),
		subnets:      s.subnets.snapshot(),
		reservations: s.reservations.snapshot(),
		leases:       s.leases.snapshot(),
		forgotten:    s.forgotten.snapshot(),
		requests:     s.requests.snapshot(),
		tokens:       s.tokens.snapshot(),
		facts:        s.facts.snapshot(),
		settings:     s.settings.snapshot(),
		services:     s.services.snapshot(),
		clients:      s.clients.snapshot(),
		access:       s.access.snapshot(),
		grants:       s.grants.snapshot(),
		allowFrom:    s.allowFrom.snapshot(),
		leaseNames:   s.leaseNames.snapshot(),
		placements:   s.placements.snapshot(),

		revisions:      s.revisions.snapshot(),
		tombstones:     s.tombstones.snapshot(),
		removedClients: s.removedClients.snapshot(),
	}}
}

// Index returns the index of the last entry in the snapshot.
func (sn *Snapshot) Index() uint64 { return sn.tables.index }

// WriteTo writes the snapshot in its canonical form: equal states have equal
// bytes. See frame.go and record.go for the form.
func (sn *Snapshot) WriteTo(w io.Writer) (int64, error) {
	f := newFrameWriter(w)
	err := f.header(sn.tables.cluster.version(), sn.tables.index)
	if err == nil {
		err = sn.tables.encode(f.frame)
	}
	if err == nil {
		err = f.end()
	}
	if err != nil {
		return f.n, fmt.Errorf("write snapshot: %w", err)
	}
	return f.n, nil
}

// version returns that of the snapshots of a cluster: the oldest program that can read one
// reads it.
func (c clusterRecord) version() uint32 {
	switch {
	case c.Level != 0:
		return levelVersion - 2 + c.Level
	case c.Life != 0:
		return lifeVersion
	}
	return plainVersion
}

// Hash returns the SHA-256 of the state's canonical form, without the index of
// the last entry: states that hold the same have the same hash. It reads the
// whole state.
func (s *State) Hash() [32]byte { return s.tables.hash() }

// Hash is State.Hash of the state at the snapshot's moment.
func (sn *Snapshot) Hash() [32]byte { return sn.tables.hash() }

func (t *tables) hash() [32]byte {
	h := sha256.New()
	// Writing to a hash never fails.
	_ = t.encode(func(b []byte) error { h.Write(b); return nil })
	return [32]byte(h.Sum(nil))
}

// encode hands out the records in their canonical order, in pieces of about frameSize.
func (t *tables) encode(piece func([]byte) error) error {
	w := &recordWriter{encoder: encoder{buf: make([]byte, 0, frameSize+4<<10)}, piece: piece}
	w.byte(tagCluster)
	w.cluster(t.cluster)
	encodeTable(w, tagNetwork, &t.networks, func(_ string, n Network) { w.network(n) })
	encodeTable(w, tagNode, &t.nodes, func(_ NodeID, n Node) { w.node(n) })
	encodeTable(w, tagSubnet, &t.subnets, func(_ SubnetKey, s Subnet) { w.subnet(s) })
	encodeTable(w, tagReservation, &t.reservations, func(_ reservationKey, r Reservation) { w.reservation(r) })
	encodeTable(w, tagLease, &t.leases, w.lease)
	encodeTable(w, tagForgotten, &t.forgotten, w.forgotten)
	encodeTable(w, tagRequest, &t.requests, w.request)
	encodeTable(w, tagToken, &t.tokens, func(_ string, k Token) { w.token(k) })
	encodeTable(w, tagFacts, &t.facts, func(_ NodeID, f Facts) { w.facts(f) })
	encodeTable(w, tagSetting, &t.settings, func(k, v string) { w.text(k); w.text(v) })
	encodeTable(w, tagService, &t.services, w.service)
	encodeTable(w, tagClient, &t.clients, func(_ string, c Client) { w.client(c) })
	encodeTable(w, tagAccess, &t.access, func(_ string, a Access) { w.access(a) })
	encodeTable(w, tagGrant, &t.grants, func(g Grant, _ struct{}) { w.grant(g) })
	encodeTable(w, tagAllowFrom, &t.allowFrom, func(network string, a AllowFrom) { w.text(network); w.text(string(a)) })
	encodeTable(w, tagLeaseNames, &t.leaseNames, w.leaseNames)
	encodeTable(w, tagRevision, &t.revisions, w.revision)
	encodeTable(w, tagTombstone, &t.tombstones, w.revision)
	encodeTable(w, tagRemovedClient, &t.removedClients, w.revision)
	for _, n := range t.networks.all() {
		if n.extended() {
			w.byte(tagExtension)
			w.extension(n)
			w.flush(frameSize)
		}
	}
	for id, f := range t.facts.all() {
		if f.NoIPv6 {
			w.byte(tagNoIPv6)
			w.text(string(id))
			w.flush(frameSize)
		}
	}
	for k, n := range t.leaseNames.all() {
		if n.AAAA {
			w.byte(tagAAAA)
			w.uint(uint64(k.Net))
			w.uint(uint64(k.Addr))
			w.flush(frameSize)
		}
	}
	encodeTable(w, tagPlacement, &t.placements, w.placement)
	t.encodeLeasePorts(w)
	t.encodeLeaseHostnames(w)
	for id, f := range t.facts.all() {
		if f.UnreachedFrom != "" {
			w.byte(tagUnreached)
			w.text(string(id))
			w.text(string(f.UnreachedFrom))
			w.flush(frameSize)
		}
	}
	w.flush(1)
	return w.err
}

// recordWriter hands out what it has encoded. The first failure stays in err.
type recordWriter struct {
	encoder
	piece func([]byte) error
	err   error
}

// flush hands out a piece of at least so many bytes.
func (w *recordWriter) flush(least int) {
	if w.err == nil && len(w.buf) >= least {
		w.err = w.piece(w.buf)
		w.buf = w.buf[:0]
	}
}

// encodeTable writes a table's records, each by one. It writes nothing for an empty table.
func encodeTable[K, V any](w *recordWriter, tag byte, t *tree[K, V], one func(K, V)) {
	for k, v := range t.all() {
		w.byte(tag)
		one(k, v)
		if w.flush(frameSize); w.err != nil {
			return
		}
	}
}
