package reach

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// watchInterval is how often this node sends a cheap probe to a LAN member; see checkWatched. proofInterval is how
	// often a reachable member gets the full test (link proof), which checks that container packets pass directly in
	// both directions.
	watchInterval = 4 * time.Second
	proofInterval = 10 * time.Minute
	// suspectInterval replaces proofInterval while a member answers ARP but no probe of the containers' path. The state
	// can last, because a host's firewall may drop those probes.
	suspectInterval = 40 * time.Second
	// When a member disappears, its link is retested every retryInterval until retryPeriod has passed. A test is
	// conclusive only if the member's agent answers. After a move, the request may have to be relayed by a server, and
	// retryPeriod gives the moved node time to reconnect.
	retryInterval = 700 * time.Millisecond
	retryPeriod   = 30 * time.Second
	// maxMembers limits how many other LAN members a node tests for direct connectivity.
	maxMembers = 6
)

// verdict is the result of one link proof, which tests whether container packets pass directly between this node and a
// LAN member.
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
	mac       net.HardwareAddr // the hardware address at the last successful proof
	verdict   verdict
	failures  int       // consecutive proofs that failed although the agent answered
	absent    time.Time // when the member went missing; zero while it is present
	next      time.Time // when the next proof is due
	suspected time.Time // when an unanswered probe of the path last caused a proof
}

func (m *lanMember) present() bool { return m.verdict == passed || m.verdict == seen }

// failed reports whether the direct link to m has failed enough consecutive tests to count as unusable. Two failures
// suffice if m seems to have moved. Four are required if the symptom is packet loss, because an overloaded host can
// lose packets too.
func (m *lanMember) failed() bool {
	hasMoved := m.verdict == elsewhere && m.failures >= 2
	isFiltered := m.verdict == dropped && m.failures >= 4
	return hasMoved || isFiltered
}

func (m *lanMember) record(v verdict, now time.Time) {
	m.verdict = v
	m.failures++
	if v != elsewhere && v != dropped {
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

// The type answered describes a link test that a peer started and this node responded to. The test has passed if this
// node received the peer's packets.
type answered struct {
	node   ipam.NodeID
	passed bool
}

// notePeerProof handles the result of a link test that a peer started. If the result contradicts this node's own last
// test, new tests are scheduled. An unexpected success retests that peer, and an unexpected failure retests all
// members.
func (k *lanKeeper) notePeerProof(a answered) {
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

// tunnelChanged is called when a tunnel comes up or goes down. If all LAN members are currently missing, it schedules a
// new link test for each. A test request may have to be relayed by a server, so the earlier tests may have failed only
// because the tunnel to that server was down.
func (k *lanKeeper) tunnelChanged() {
	if !slices.ContainsFunc(slices.Collect(maps.Values(k.members)), (*lanMember).present) {
		k.proveAll()
	}
}

// watch checks that this node can still reach the other LAN members directly, and reports whether it has to leave the
// LAN. Each call runs only the probes that are due.
func (k *lanKeeper) watch(ctx context.Context, v lanView) (leave bool) {
	ring := k.syncMembers(v)
	if now := time.Now(); !now.Before(k.nextWatch) {
		k.nextWatch = chans.OnTick(now, watchInterval)
		if m := k.watched(ring); m != nil {
			k.checkWatched(ctx, m)
		}
	}
	// A failed link test must be repeated before it counts. While such repeats are in progress, postpone the tests of
	// unresponsive members. Those tests run until their timeout, and would delay every repeat.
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
	if proved && !confirming {
		retestAfterDrop(ring)
	}
	return proved && ctx.Err() == nil && outvoted(k.self, ring)
}

// checkWatched probes the containers' path to m, and schedules link proofs if m does not answer. ARP then tells a machine
// that has moved but kept its address from a switch that has begun to drop container packets.
func (k *lanKeeper) checkWatched(ctx context.Context, m *lanMember) {
	answers, isDirect := k.probe.pathAnswers(ctx, m.neighbour)
	if answers {
		return
	}
	answersARP := func() bool { return k.probe.resolve(ctx, m.link, m.mac) != nil }
	onLink := answersARP()
	if !onLink {
		onLink = answersARP()
	}
	switch {
	case !onLink:
		k.proveAll()
	case isDirect && time.Since(m.suspected) >= suspectInterval:
		m.suspected, m.next = time.Now(), time.Time{}
	}
}

// retestAfterDrop schedules a proof with each present member if container packets to some member have just been dropped
// for the first time. Those proofs show whether the filter is at this node's port or at that member's.
func retestAfterDrop(ring []*lanMember) {
	if !slices.ContainsFunc(ring, func(m *lanMember) bool { return m.verdict == dropped && m.failures == 1 }) {
		return
	}
	for _, m := range ring {
		if m.present() {
			m.next = time.Time{}
		}
	}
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
		delete(old, o.ID)
		if m == nil || m.link != o.link {
			m = &lanMember{}
		}
		m.neighbour, k.members[o.ID], ring = o, m, append(ring, m)
	}
	if len(old) > 0 { // A member has left, which may change the result of outvoted.
		k.proveFailed()
	}
	return ring
}

// watched returns the member to probe, or nil. Each node watches its successor in the ring, so at least one node
// notices any split of the LAN. That node's link proofs then alert the other members. In a LAN of two nodes, only one node
// watches.
func (k *lanKeeper) watched(ring []*lanMember) *lanMember {
	if len(ring) == 1 && ring[0].ID < k.self {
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
	// The normal test sends unencrypted packets with container addresses. Under encrypt=always those addresses should
	// stay hidden, so just check that the member is present. If that check fails, the next attempt uses the normal test
	// after all. The member takes part in that test, and so learns that it must recheck its own LAN membership.
	var passes, answers bool
	switch {
	case encrypt && mac != nil && k.probe.dial(ctx, m.neighbour):
		passes = true
	case encrypt && onLink:
	case encrypt && m.failures == 0:
		answers = k.probe.agentAnswers(ctx, m.neighbour)
	default:
		var err error
		passes, err = k.probe.prove(ctx, m.neighbour, mac)
		answers = err == nil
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

// leave prepares this node to leave its LAN, by delaying any attempt to rejoin.
//
// Suppose that two members are moved to another site together. The first to leave can still reach the second directly,
// and the second still publishes the old LAN ID. Without a delay, the first would rejoin the old LAN at once.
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
