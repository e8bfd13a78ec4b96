//go:build release

package integration

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const (
	manyNodes   = 1024
	manyChanges = 20
	manyIdle    = 20 * time.Second
	manyLeases  = 100 // a second, while leases are made
	manyBurst   = 5 * time.Second
	manyStopped = 15 * time.Second
)

// benchFollowers measures a cluster of three servers and many followers, all on this
// machine: what one change of a subnet takes to be seen by all, and what it costs.
func benchFollowers(b *testing.B, t *table) {
	const processes = 4
	m := newMany(b, manyNodes, processes)
	tell("%d nodes …", manyNodes)
	used, began := m.usage(), time.Now()
	up := m.follow()
	took, cost := time.Since(began), used()
	t.spread(fmt.Sprintf("%d nodes: a follower started, %d at a time → it has the state", manyNodes, manyAtOnce), "ms", up)
	t.value("  all of them", "s", len(up), took.Seconds())
	t.value("  processor time of all servers for each of them", "ms", len(up), cost.servers/100*ms(took)/float64(len(up)))

	m.changes(scaled(manyChanges)/4+1, m.crowds) // warm
	s := m.changes(scaled(manyChanges), m.crowds)
	t.spread("  a subnet's change proposed by a server → seen by each follower", "ms", s.proposed)
	t.spread("    from the leader's own state on", "ms", s.committed)
	t.spread("    until the last one has seen it", "ms", s.last)

	wait := m.burst(m.crowds[0], manyLeases, manyBurst)
	used = m.usage()
	s = m.changes(scaled(manyChanges)/2, m.crowds)
	burst := wait()
	figures := used()
	// Each lease is applied by all followers, so it is the machine's processors
	// that they share which is measured.
	t.spread(fmt.Sprintf("    while %d leases a second are made", manyLeases), "ms", s.proposed)
	t.spread("    such a lease, proposed by a follower", "ms", samples(burst.Took))
	t.value("    processor time of the leader meanwhile, of one core", "%", 1, figures.leader)
	t.value("    processor time of all followers together", "%", len(up), figures.followers)

	m.rest(b, t, len(up))
	m.trouble(b, t)
	m.equal(m.crowds)
}

// rest measures the cluster with nothing to do.
func (m *many) rest(b *testing.B, t *table, followers int) {
	b.Helper()
	used := m.usage()
	pause("idle", time.Duration(scaled(int(manyIdle))))
	f := used()
	t.value("  at rest: processor time of the leader, of one core", "%", 1, f.leader)
	t.value("    of another server, the busiest", "%", 1, f.server)
	t.value("    of all followers together", "%", followers, f.followers)
	t.value("    written by the leader", "kB/s", 1, f.written/1000)
	leader, _ := m.leader()
	t.value("    memory of the leader", "MB", 1, residentMB(b, leader.pid()))
	rss := 0.0
	for _, c := range m.crowds {
		rss += residentMB(b, c.pid())
	}
	t.value("    memory of a follower, its share of its process", "MB", followers, rss/float64(followers))
}

// trouble measures what happens when some do not read, and when the leader dies.
func (m *many) trouble(b *testing.B, t *table) {
	b.Helper()
	crowd, others := m.crowds[len(m.crowds)-1], m.crowds[:len(m.crowds)-1]
	var during spread
	caught := m.stopped(crowd, manyStopped, func() { during = m.changes(scaled(manyChanges), others) })
	t.spread(fmt.Sprintf("  %d followers do not read for %.0f s: a change seen by the others", crowd.count, manyStopped.Seconds()), "ms", during.proposed)
	t.value("    they read again → the last one has caught up", "ms", len(caught), caught.quantile(1))
	m.equal(m.crowds)

	before := m.following()
	killed, seen := m.killLeader()
	i := slices.Index(m.servers, killed)
	t.value("  the leader is killed → the last follower has seen the next change", "s", len(seen), seen.quantile(1)/1000)
	t.value("    how many have followed it, and follow another", "", len(seen), float64(before[manyID(i)]))
	if left := m.following()[manyID(i)]; left != 0 {
		b.Errorf("%d follow a dead server", left)
	}
	began := time.Now()
	m.startServer(i)
	m.caughtUp(i)
	t.value("    it is started again → it has the others' state", "s", 1, time.Since(began).Seconds())
}

// caughtUp waits until a server has what the leader had a moment ago.
func (m *many) caughtUp(i int) {
	m.t.Helper()
	leader, _ := m.leader()
	index := leader.stats().Index
	m.eventually("the server that was away has caught up", func() error {
		if st := m.servers[i].stats(); st.Index < index {
			return fmt.Errorf("at %d of %d", st.Index, index)
		}
		return nil
	})
}

// usage is what a cluster costs for a while.
type usage struct {
	leader, server, followers float64 // processor time, % of one core; server: the busiest of the others
	servers                   float64 // of all three
	written                   float64 // bytes a second, by the leader
}

// usage measures from now on until the function is called that it returns.
func (m *many) usage() func() usage {
	m.t.Helper()
	leader, others := m.leader()
	cpu := map[*process]time.Duration{}
	for _, p := range m.processes() {
		cpu[p] = cpuTime(m.t, p.pid())
	}
	written, began := leader.written(), time.Now()
	return func() (u usage) {
		m.t.Helper()
		took := time.Since(began)
		of := func(p *process) float64 { return 100 * (cpuTime(m.t, p.pid()) - cpu[p]).Seconds() / took.Seconds() }
		u.leader, u.written = of(leader.process), float64(leader.written()-written)/took.Seconds()
		u.servers = u.leader
		for _, s := range others {
			u.server = max(u.server, of(s.process))
			u.servers += of(s.process)
		}
		for _, c := range m.crowds {
			u.followers += of(c.process)
		}
		return u
	}
}

// processes are those of all servers and followers.
func (m *many) processes() (all []*process) {
	for _, s := range m.servers {
		all = append(all, s.process)
	}
	for _, c := range m.crowds {
		all = append(all, c.process)
	}
	return all
}
