package ipam

// newer returns the backup and the live state, with the more recent one first. The merge uses this order for objects
// that have no revision.
//
// The live state can be the older one even if its generation is higher. That happens when the cluster was recovered
// from a copy that predates the backup.
func (m *merger) newer() (newer, older *State) {
	b, l := m.backup, m.live
	if b.cluster.Generation > l.cluster.Generation || b.index > l.index {
		return b, l
	}
	for name, a := range b.access.all() {
		in, _ := b.networks.get(name)
		if n, _ := l.networks.get(name); n.Same(in) && a.Changed > l.Access(name).Changed {
			return b, l
		}
	}
	return l, b
}

// versions compares one object in the backup and in the live state.
type versions struct {
	inBackup, inLive bool
	differ           bool // the object exists in both states, with different values
	undo             bool // the backup's version wins even if it is older
}

// pick returns the state whose version of an object wins, and records the object's revision. If the restore overrides a
// newer version, the object gets the revision of the restore itself.
func (m *merger) pick(o object, v versions) *State {
	b, l := m.backup.age(o, v.inBackup), m.live.age(o, v.inLive)
	from, at, exists := m.live, l, v.inLive
	switch differ := v.differ || v.inBackup != v.inLive; {
	case b.after(l):
		from, at, exists = m.backup, b, v.inBackup
	case differ && (m.exact || v.undo):
		from, at, exists = m.backup, m.now(), v.inBackup
	case differ && b == l && m.later == m.backup:
		from, exists = m.backup, v.inBackup
	}
	if exists {
		m.out.setRevision(o, at)
	} else {
		m.out.setTombstone(o, at)
	}
	return from
}

// now returns the current logical time: the revision to record for changes that the restore itself makes. It is zero if
// the cluster does not record revisions yet; see revisionLevel.
func (m *merger) now() Revision { return (&tx{State: m.out}).now() }

// tombstones merges the tombstones of the backup and the live state. Later steps delete the tombstone of each object
// that they keep.
func (m *merger) tombstones() error {
	for _, s := range m.both() {
		for _, tables := range [...][2]*tree[object, Revision]{{&m.out.tombstones, &s.tombstones}, {&m.out.removedClients, &s.removedClients}} {
			for o, r := range tables[1].all() {
				if had, _ := tables[0].get(o); r.after(had) {
					tables[0].set(o, r)
				}
			}
			pruneTombstones(tables[0])
		}
	}
	return nil
}

// clients merges the WireGuard clients and their leases from the backup and the live state. A client from one state is
// dropped if the other state shows that it has since been removed.
//
// This holds even for State.ForExactRestore, which otherwise prefers the backup. Going back to a backup must neither
// revive a revoked client nor lock out a client that was added later.
func (m *merger) clients() error {
	leases, lengths := map[string]leaseKey{}, m.out.reservationLengths()
	for k, r := range m.out.leases.all() {
		if r.State.active() && OwnerKind(r.Text[0]) == OwnerClient {
			leases[r.ownerKey()] = k
		}
	}
	keys := map[[32]byte]bool{}
	for _, f := range m.live.facts.all() {
		keys[f.Key] = true
	}
	for _, s := range [...]*State{m.live, m.backup} {
		for c, l := range s.Clients() {
			_, named := m.out.clients.get(c.Name)
			duplicate := named || keys[c.Key]
			if duplicate || m.mayBeRevoked(s, c, l) || !m.claimClientAddress(s, l, lengths) {
				continue
			}
			owner := ownerKey(l.Owner)
			k := s.byOwner[owner]
			if other, has := leases[owner]; has && other != k {
				if r, _ := m.out.leases.get(other); r.ownerKey() == owner {
					r.State = Cooling
					m.out.leases.set(other, r)
				}
			}
			r, _ := s.leases.get(k)
			m.out.leases.set(k, r)
			m.out.clients.set(c.Name, c)
			m.out.setRevision(clientObject(c.Key), s.revision(clientObject(c.Key)))
			keys[c.Key] = true
		}
	}
	return nil
}

// mayBeRevoked reports whether the client c may have been removed since it was added to s. If s is the backup, it looks
// for the removal in the live state, and vice versa. The answer is not always certain, because tombstones can be
// missing.
func (m *merger) mayBeRevoked(s *State, c Client, l Lease) bool {
	o := clientObject(c.Key)
	added := s.revision(o)
	if s == m.live {
		return m.backup.tombstone(o).after(added)
	}
	if m.live.age(o, false).after(added) {
		return true
	}
	// A client without a revision dates from before the cluster kept tombstones, so it may have been removed without a
	// trace. Assume that it was, unless it was added after the live state's last log entry.
	return added == Revision{} && l.Since <= m.live.index
}

// claimClientAddress reports whether a client can keep its address l.Addr in the merged state. The client comes from s,
// which is either the backup or the live state.
//
// A client from the backup loses its address to a conflicting live lease or to a reservation. A client from the live
// state wins such conflicts, and any reservation that covers its address is deleted from the merged state.
func (m *merger) claimClientAddress(s *State, l Lease, lengths map[string]blockCounts) bool {
	was, _ := s.subnets.get(l.Subnet)
	sub, _ := m.out.subnets.get(l.Subnet)
	stillHeld := sub.State == Held && sub.Epoch == was.Epoch && sub.Mode == was.Mode
	if !m.has(s, sub.Network) || !stillHeld {
		return false
	}
	if now, _ := m.live.Lease(l.Addr); now.State.active() && now.Owner != l.Owner && m.out.clientOrContainer(now) {
		return false
	}
	var covering []reservationKey
	for r := range m.out.reservationsIn(l.Subnet, lengths[l.Subnet.Network]) {
		if r.Prefix.Contains(l.Addr) {
			covering = append(covering, r.key())
		}
	}
	if s != m.live {
		return len(covering) == 0
	}
	for _, k := range covering {
		m.out.reservations.delete(k)
	}
	return true
}

// clientOrContainer returns false if l belongs to a WireGuard client that no longer exists. It returns true for all
// other leases, including every container's.
func (t *tables) clientOrContainer(l Lease) bool {
	_, exists := t.clients.get(l.Owner.ID)
	return exists || l.Owner.Kind != OwnerClient
}
