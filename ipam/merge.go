package ipam

import "fmt"

// ForRestore returns the state that replaces live when the backup s is restored;
// live is nil, or without a cluster, where nothing is left of it or where a
// survivor is recovered in place. It starts a new generation, one above both
// sides', in re-claim, and the life of that generation, which the caller has drawn at
// random. What a backup cannot undo, because it is out in the world,
// is kept from either side:
//
//   - of each subnet the record with the higher epoch, and at the same epoch the
//     later state; its leases and inner reservations are that side's, the backup's
//     when both have the same. A subnet whose holder was removed is quarantined;
//   - the hand-out marks, the higher ones, and the networks, but for those that were removed
//     and whose addresses are others' by now;
//   - of each grant, record, setting and attribute of a network the version that was changed
//     last (see Revision). Networks, records and settings that were deleted since come back, but no
//     forwarded ports, allow-lists and pins of ports, or exits;
//   - tombstones; members of either side, as live describes them;
//   - clients of either side, unless one side has removed them;
//   - reservations, except on subnets that a node has by now;
//   - tokens: used or revoked on one side is used or revoked.
//
// No request is remembered: what they did may be undone. Holders bring the leases
// of their subnets up to date from their journals.
//
// Neither state is changed, and the result's index is the higher of the two. What
// is applied to live afterwards is lost, so let nothing be. It is refused with
// ErrSnapshotCluster when the two have not one history, ErrNodeExists when a name
// would have two members, ErrNotInitialized when the backup is empty.
func (s *State) ForRestore(live *State, life uint32) (*State, error) {
	return s.merge(live, life, false)
}

// ForExactRestore is ForRestore, but grants, records, settings and the attributes of networks
// are the backup's, however old. Revoked nodes, tokens and clients stay revoked.
func (s *State) ForExactRestore(live *State, life uint32) (*State, error) {
	return s.merge(live, life, true)
}

func (s *State) merge(live *State, life uint32, exact bool) (*State, error) {
	if s.cluster.ID == "" {
		return nil, ErrNotInitialized
	}
	alone := live == nil || live.cluster.ID == ""
	if alone {
		live = s
	}
	m := merger{backup: s, live: live, life: life, exact: exact, out: New()}
	m.later, m.earlier = m.newer()
	if err := m.cluster(); err != nil {
		return nil, err
	}
	for _, step := range [...]func() error{
		m.tombstones, m.nodes, m.networks, m.access, m.grants, m.subnets, m.leases, m.reservations, m.tokens, m.clients, m.services, m.facts, m.settings, m.portForwards,
		m.portAllowFrom, m.pins, m.placements,
	} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	if alone {
		copyTree(&m.out.forgotten, &s.forgotten)
		copyTree(&m.out.requests, &s.requests)
	} else {
		m.requests()
	}
	// As in Restore: rebuild trusts the tables.
	if err := m.out.tables.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshotCluster, err)
	}
	m.out.rebuild()
	if err := m.out.checkDerived(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshotCluster, err)
	}
	return m.out, nil
}

// merger makes one state of a backup and the live one.
type merger struct {
	backup, live   *State
	later, earlier *State // the same two, by their history
	life           uint32
	exact          bool
	out            *State
	kept           map[SubnetKey]side // whose leases and inner reservations are kept
}

// side is one of the two states.
type side uint8

const (
	fromNeither side = iota
	fromBackup
	fromLive
)

func (m *merger) both() [2]*State { return [2]*State{m.backup, m.live} }

func (m *merger) cluster() error {
	b, l := m.backup.cluster, m.live.cluster
	if b.ID != l.ID {
		return fmt.Errorf("%w: the backup is from cluster %s, but this cluster is %s", ErrSnapshotCluster, b.ID, l.ID)
	}
	generation := max(b.Generation, l.Generation) + 1
	if generation > maxGeneration {
		return fmt.Errorf("%w: generation %d", ErrInvalid, generation)
	}
	m.out.index = max(m.backup.index, m.live.index)
	m.out.cluster = clusterRecord{ID: b.ID, Generation: generation, Life: m.life, Time: max(b.Time, l.Time), Level: max(b.Level, l.Level), Reclaim: true}
	return nil
}

func (m *merger) nodes() error {
	copyTree(&m.out.nodes, &m.backup.nodes)
	for id, l := range m.live.nodes.all() {
		if b, ok := m.backup.nodes.get(id); !ok || !b.Removed {
			m.out.nodes.set(id, l)
		}
	}
	names := map[string]NodeID{}
	for id, n := range m.out.nodes.all() {
		if n.Removed {
			continue
		}
		if other, taken := names[n.Name]; taken {
			return fmt.Errorf("node %s has ID %s in one state and %s in the other: %w", n.Name, other.Short(), id.Short(), ErrNodeExists)
		}
		names[n.Name] = id
	}
	return nil
}

func (m *merger) tokens() error {
	copyTree(&m.out.tokens, &m.backup.tokens)
	for id, k := range m.live.tokens.all() {
		if b, ok := m.backup.tokens.get(id); ok {
			if b.SecretHash != k.SecretHash {
				return fmt.Errorf("%w: token %s differs", ErrSnapshotCluster, id)
			}
			k.Revoked = k.Revoked || b.Revoked
			if !k.Used() {
				k.UsedBy, k.KeyHash = b.UsedBy, b.KeyHash
			}
			k.Created, k.Changed = min(k.Created, b.Created), max(k.Changed, b.Changed)
		}
		m.out.tokens.set(id, k)
	}
	return nil
}

// facts: what members say now goes before what they once said. A member loses the tunnel key
// of the backup if another member or a client has it now.
func (m *merger) facts() error {
	taken := map[[32]byte]bool{}
	for _, c := range m.out.clients.all() {
		taken[c.Key] = true
	}
	for _, s := range [...]*State{m.live, m.backup} {
		for id, f := range s.facts.all() {
			_, said := m.out.facts.get(id)
			if n, ok := m.out.nodes.get(id); said || !ok || n.Removed {
				continue
			}
			if taken[f.Key] {
				f.Key, f.Port = [32]byte{}, 0
			}
			taken[f.Key] = true
			m.out.facts.set(id, f)
		}
	}
	return nil
}

// placements: a member keeps those of the live state, or else those of the backup. Each member
// corrects its own afterwards.
func (m *merger) placements() error {
	for _, s := range m.both() {
		for k, p := range s.placements.all() {
			if n, ok := m.out.nodes.get(k.Node); ok && !n.Removed {
				m.out.placements.set(k, p)
			}
		}
	}
	return nil
}

// services: a lease that is kept keeps its owner's service and names.
func (m *merger) services() error {
	for _, s := range m.both() {
		kept := func(k leaseKey) bool {
			was, _ := s.leases.get(k)
			r, _ := m.out.leases.get(k)
			return m.has(s, s.netNames[k.Net]) && r.State.active() && r.ownerKey() == was.ownerKey()
		}
		for k, v := range s.services.all() {
			if kept(k) {
				m.out.services.set(k, v)
			}
		}
		for k, v := range s.leaseNames.all() {
			if kept(k) {
				m.out.leaseNames.set(k, v)
			}
		}
	}
	return nil
}

// requests makes every request that either side remembers a forgotten one, so
// that it is neither answered from memory nor taken for a new one.
func (m *merger) requests() {
	raise := func(id NodeID, seq uint64) {
		n, ok := m.out.nodes.get(id)
		if last, _ := m.out.forgotten.get(id); ok && !n.Removed && seq > last {
			m.out.forgotten.set(n.ID, seq)
		}
	}
	for _, s := range m.both() {
		for id, seq := range s.forgotten.all() {
			raise(id, seq)
		}
		for id := range s.requests.all() {
			raise(id.Node, id.Seq)
		}
	}
}

func copyTree[K, V any](to, from *tree[K, V]) {
	for k, v := range from.all() {
		to.set(k, v)
	}
}
