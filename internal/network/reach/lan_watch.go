package reach

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// watchInterval is the interval between ARP probes of a LAN member. These cheap probes detect a machine that moves but
	// keeps its address. proofInterval is the interval between link proofs with a member that is present.
	watchInterval = 4 * time.Second
	proofInterval = 10 * time.Minute
	// When a member disappears, link proofs are repeated every retryInterval for retryPeriod. A node that has moved can take
	// that long to become reachable through a server.
	retryInterval = 700 * time.Millisecond
	retryPeriod   = 30 * time.Second
	// maxMembers is the maximum number of LAN members with which a node runs link proofs.
	maxMembers = 6
)

// verdict is the result of one link proof with a member of the LAN.
type verdict int

const (
	unproved  verdict = iota
	passed            // Container packets pass in both directions.
	seen              // The member answers ARP, but its agent does not answer.
	silent            // The member does not answer at all, and may be powered off.
	elsewhere         // The member's agent answers, but the member is not on the link.
	dropped           // The member is on the link, but container packets are dropped.
)

// lanMember is another member of this node's LAN.
type lanMember struct {
	neighbour
	mac      net.HardwareAddr // the hardware address at the last successful proof
	verdict  verdict
	failures int       // consecutive proofs that failed although the agent answered
	absent   time.Time // when the member went missing; zero while it is present
	next     time.Time // when the next proof is due
}

func (m *lanMember) present() bool { return m.verdict == passed || m.verdict == seen }

// failed reports whether enough consecutive link proofs have failed to conclude that the direct link is unusable. Dropped
// packets need more failures, because an overloaded host can lose packets too.
func (m *lanMember) failed() bool {
	hasMoved := m.verdict == elsewhere && m.failures >= 2
	isFiltered := m.verdict == dropped && m.failures >= 4
	return hasMoved || isFiltered
}

func (m *lanMember) record(v verdict, now time.Time) {
	m.verdict = v
	if m.failures++; v != elsewhere && v != dropped {
		m.failures = 0
	}
	if m.present() {
		m.absent, m.next = time.Time{}, now.Add(proofInterval)
		return
	}
	if m.absent.IsZero() {
		m.absent = now
	}
	interval := min(now.Sub(m.absent), proofInterval)
	switch {
	case m.failed():
		interval = max(interval, watchInterval)
	case m.failures > 0 || interval < retryPeriod:
		interval = retryInterval
	}
	m.next = now.Add(interval)
}

// answered is the local result of a link proof that another node requested.
type answered struct {
	node   ipam.NodeID
	passed bool
}

// note schedules new link proofs if a proof that a peer requested contradicts this node's last result.
func (k *lanKeeper) note(a answered) {
	switch m := k.members[a.node]; {
	case m == nil:
	case a.passed && m.verdict != passed:
		m.next = time.Time{}
	case !a.passed && m.failures == 0:
		k.proveAll()
	}
}

func (k *lanKeeper) proveAll() {
	for _, m := range k.members {
		m.absent, m.next = time.Time{}, time.Time{}
	}
}

func (k *lanKeeper) proveFailed() {
	for _, m := range k.members {
		if m.failed() {
			m.next = time.Time{}
		}
	}
}

// reconnected is called when a tunnel comes up or goes down. If no LAN member is known to be on the link, reconnected
// tests the direct link to every member again. The earlier tests may have failed only because no server was reachable.
func (k *lanKeeper) reconnected() {
	if !slices.ContainsFunc(slices.Collect(maps.Values(k.members)), (*lanMember).present) {
		k.proveAll()
	}
}

// watch runs the probes of the LAN's members that are due, and reports whether this node has to
// leave the LAN.
func (k *lanKeeper) watch(ctx context.Context, v lanView) (leave bool) {
	ring := k.syncMembers(v)
	if now := time.Now(); !now.Before(k.nextWatch) {
		k.nextWatch = chans.OnTick(now, watchInterval)
		m := k.watched(ring)
		if m != nil && k.probe.resolve(ctx, m.link, m.mac) == nil && k.probe.resolve(ctx, m.link, m.mac) == nil {
			k.proveAll()
		}
	}
	// While a failure is being confirmed, postpone proofs with silent members, because each takes a full timeout.
	now := time.Now()
	confirming := slices.ContainsFunc(ring, func(m *lanMember) bool { return m.failures > 0 && !m.failed() })
	var proofs sync.WaitGroup
	proved := false
	for _, m := range ring {
		switch {
		case now.Before(m.next):
		case confirming && m.verdict == silent && !m.absent.IsZero():
			m.next = now.Add(retryInterval)
		default:
			proved = true
			proofs.Go(func() { m.record(k.prove(ctx, m, v.encrypt), time.Now()) })
		}
	}
	proofs.Wait()
	return proved && ctx.Err() == nil && outvoted(k.self, ring)
}

// syncMembers selects the LAN members to run link proofs with, and stores them in k.members. They are the nodes that follow
// this node in a ring ordered by ID.
func (k *lanKeeper) syncMembers(v lanView) (ring []*lanMember) {
	var before, after []neighbour
	for _, o := range v.others {
		switch {
		case o.lan != v.lan || !o.tunnels: // A node without a tunnel always uses the direct path.
		case o.ID < k.self:
			before = append(before, o)
		default:
			after = append(after, o)
		}
	}
	all := append(after, before...)
	old := maps.Clone(k.members)
	clear(k.members)
	for _, o := range all[:min(len(all), maxMembers)] {
		m := old[o.ID]
		if delete(old, o.ID); m == nil || m.link != o.link {
			m = &lanMember{}
		}
		m.neighbour, k.members[o.ID], ring = o, m, append(ring, m)
	}
	if len(old) > 0 { // A member has left, which may change the result of outvoted.
		k.proveFailed()
	}
	return ring
}

// watched returns the member to probe with ARP, or nil. Each node watches its successor in the ring, so at least one node
// notices any split of the LAN. That node's link proofs then alert the other members. In a LAN of two nodes, only one node
// watches.
func (k *lanKeeper) watched(ring []*lanMember) *lanMember {
	if len(ring) == 1 && ring[0].ID < k.self && !ring[0].legacy() {
		return nil
	}
	if i := slices.IndexFunc(ring, (*lanMember).present); i >= 0 {
		return ring[i]
	}
	return nil
}

// prove runs one link proof with m, and sets m.mac if it passes.
func (k *lanKeeper) prove(ctx context.Context, m *lanMember, encrypt bool) verdict {
	var mac net.HardwareAddr
	if m.mac != nil {
		mac = k.probe.resolve(ctx, m.link, m.mac)
	}
	onLink := mac != nil
	if !onLink {
		mac = k.probe.resolve(ctx, m.link, nil)
	}
	// Under encrypt=always, container addresses should not appear on the link, but a full link proof would expose them.
	// So normally just check that the member is present. A failure is still confirmed with a full proof, because the
	// proof also alerts the member.
	var passes, answers bool
	switch {
	case encrypt && mac != nil && k.probe.dial(ctx, m.neighbour):
		passes = true
	case encrypt && onLink:
	case encrypt && m.failures == 0:
		answers = k.probe.call(ctx, m.neighbour)
	default:
		var err error
		passes, err = k.probe.prove(ctx, m.neighbour, mac)
		// A legacy node refuses a proof with a node that is not on its link.
		legacyRefusal := err != nil && m.legacy() && api.CodeOf(err) == api.CodeConflict
		answers = err == nil || legacyRefusal && !onLink
	}
	isFirstARPReply := m.mac == nil && mac != nil
	switch {
	case passes:
		m.mac = mac
		return passed
	case answers && (onLink || isFirstARPReply):
		return dropped
	case answers:
		return elsewhere
	case onLink:
		return seen
	}
	return silent
}

// outvoted reports whether this node must leave its LAN. It compares two groups, and ignores silent members:
//   - this node and the members that are present on its link;
//   - the members whose link proofs have failed.
//
// The smaller group leaves. In a tie, the group with the lowest node ID stays. As an exception, this node always leaves
// if each group has one node, because the other node may be unable to leave.
func outvoted(self ipam.NodeID, members []*lanMember) bool {
	with, against := []ipam.NodeID{self}, []ipam.NodeID(nil)
	for _, m := range members {
		switch {
		case m.present():
			with = append(with, m.ID)
		case m.failed():
			against = append(against, m.ID)
		}
	}
	if len(against) != len(with) {
		return len(against) > len(with)
	}
	return len(with) == 1 || slices.Min(against) < slices.Min(with)
}

// leave starts a backoff for the old LAN's members that are still on the link. Otherwise this node would immediately rejoin
// through a member that has moved along with it.
func (k *lanKeeper) leave() {
	var failed []string
	for id, m := range k.members {
		if m.failed() {
			failed = append(failed, m.Name)
		}
		if m.mac != nil && (m.present() || m.verdict == dropped) {
			a := k.attemptWith(id)
			a.lan, a.link, a.mac, a.dropped, a.failures = m.lan, m.link, m.mac, m.verdict == dropped, max(a.failures, leftFailures)
			a.fail(time.Now())
		}
	}
	slices.Sort(failed)
	k.log.Info("leaving the LAN: the link proof fails", "with", failed)
}
