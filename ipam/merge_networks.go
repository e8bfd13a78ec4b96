package ipam

import "fmt"

// newer returns the side with the later history, and the other one.
func (m *merger) newer() (newer, older *State) {
	b, l := m.backup, m.live
	if b.cluster.Generation > l.cluster.Generation || b.cluster.Generation == l.cluster.Generation && b.index > l.index {
		return b, l
	}
	return l, b
}

// networks keeps those of the newer side, and of the older one those that were removed since,
// unless somebody else has their addresses or their name by now.
func (m *merger) networks() error {
	newer, older := m.newer()
	if was, is := older.Default(), newer.Default(); was.Name != is.Name {
		return fmt.Errorf("%w: its first network is %s in one and %s in the other", ErrSnapshotCluster, was.Name, is.Name)
	}
	copyTree(&m.out.networks, &newer.networks)
	for name, o := range older.networks.all() {
		n, ok := newer.networks.get(name)
		switch {
		case !ok && m.revives(newer, o):
			m.out.networks.set(name, o)
		case !ok || o.ID != n.ID && !o.First() && !n.First():
		case o.ID != n.ID || o.Prefix != n.Prefix || o.SubnetBits != n.SubnetBits:
			return fmt.Errorf("%w: network %s is %s in one and %s in the other", ErrSnapshotCluster, name, o.Prefix, n.Prefix)
		default:
			n.NextSubnet = max(o.NextSubnet, n.NextSubnet)
			m.out.networks.set(name, n)
		}
	}
	m.access(newer, older)
	m.allowFrom(newer, older)
	return nil
}

// revives reports whether a network that is gone from the newer side can come back.
func (m *merger) revives(newer *State, n Network) bool {
	for _, o := range m.out.networks.all() {
		if o.ID == n.ID || o.Prefix.Overlaps(n.Prefix) && !o.surrounds(n) {
			return false
		}
	}
	for _, sub := range newer.subnets.all() {
		if sub.State != SubnetFree && sub.Prefix.Overlaps(n.Prefix) {
			return false
		}
	}
	return !n.First()
}

// access: the newer side says who may use and reach what. Of networks that come back the
// older one does, so that no grant comes back that was taken away.
func (m *merger) access(newer, older *State) {
	copyTree(&m.out.access, &newer.access)
	copyTree(&m.out.grants, &newer.grants)
	revived := func(name string) bool {
		_, there := newer.networks.get(name)
		return !there && m.has(older, name)
	}
	for name, a := range older.access.all() {
		if revived(name) {
			m.out.access.set(name, a)
		}
	}
	for g := range older.grants.all() {
		if (revived(g.From) || revived(g.To)) && m.has(older, g.From) && m.has(older, g.To) {
			m.out.grants.set(g, struct{}{})
		}
	}
}

// allowFrom takes each network's allowed sources from the newer side, or from the older one if
// only that has set them. It never allows a source that the live state refuses.
func (m *merger) allowFrom(newer, older *State) {
	for _, s := range [...]*State{older, newer} {
		for name, a := range s.allowFrom.all() {
			if m.has(s, name) && (!m.has(m.live, name) || !a.widerThan(m.live.AllowFrom(name))) {
				m.out.allowFrom.set(name, a)
			}
		}
	}
}

// has reports whether a network of one side is in the result, and not just its name.
func (m *merger) has(s *State, name string) bool {
	n, _ := s.networks.get(name)
	out, ok := m.out.networks.get(name)
	return ok && out.ID == n.ID
}
