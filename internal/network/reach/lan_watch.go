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
	// watchInterval is between two ARP probes of one member. They are cheap, and notice a move
	// that changes no address. proofInterval is between two proofs with a member that stays.
	watchInterval = 4 * time.Second
	proofInterval = 10 * time.Minute
	// retryInterval is between two proofs with a member during the first retryPeriod of its
	// absence. A node that has moved needs that long to be reachable by a server.
	retryInterval = 700 * time.Millisecond
	retryPeriod   = 30 * time.Second
	// maxMembers bounds the members that a node proves its LAN with.
	maxMembers = 6
)

// verdict is the result of one proof with a member of the LAN.
type verdict int

const (
	unproved  verdict = iota
	passed            // packets of containers pass
	seen              // its agent does not answer, but its hardware address does
	silent            // nothing answers: it may be switched off
	elsewhere         // its agent answers, and it is not on the link
	dropped           // it is on the link, and packets of containers do not pass
)

// lanMember is another member of this node's LAN.
type lanMember struct {
	neighbour
	mac      net.HardwareAddr // at the last proof that passed
	verdict  verdict
	failures int       // proofs in a row that it answered and failed
	absent   time.Time // since when it is not present
	next     time.Time // of the next proof
}

func (m *lanMember) present() bool { return m.verdict == passed || m.verdict == seen }

// failed reports whether enough proofs have failed. An overloaded host can look like a switch
// that drops packets.
func (m *lanMember) failed() bool {
	return m.verdict == elsewhere && m.failures >= 2 || m.verdict == dropped && m.failures >= 4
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

// answered is this node's part of a proof that another node asked for.
type answered struct {
	node   ipam.NodeID
	passed bool
}

// note schedules proofs if another node's proof contradicts what this node knows.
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

// reconnected is called when a tunnel begins or ceases to answer. If all members are silent, that
// may have been for lack of a server.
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
	// A silent member takes a whole timeout, which must not delay the confirmation of a failure.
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

// syncMembers updates k.members and returns them: the LAN's next members after this node, by id.
func (k *lanKeeper) syncMembers(v lanView) (ring []*lanMember) {
	var before, after []neighbour
	for _, o := range v.others {
		switch {
		case o.lan != v.lan || !o.tunnels: // without a tunnel, the path is direct on any LAN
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
	if len(old) > 0 { // the vote has changed
		k.proveFailed()
	}
	return ring
}

// watched returns the member to probe by ARP; nil: none. Each node watches the next one, so some
// node notices each split, and its proofs alert the others. Of two members one is enough.
func (k *lanKeeper) watched(ring []*lanMember) *lanMember {
	if len(ring) == 1 && ring[0].ID < k.self && !ring[0].legacy() {
		return nil
	}
	if i := slices.IndexFunc(ring, (*lanMember).present); i >= 0 {
		return ring[i]
	}
	return nil
}

// prove runs one proof with m, and sets m.mac if it passes.
func (k *lanKeeper) prove(ctx context.Context, m *lanMember, encrypt bool) verdict {
	var mac net.HardwareAddr
	if m.mac != nil {
		mac = k.probe.resolve(ctx, m.link, m.mac)
	}
	onLink := mac != nil
	if !onLink {
		mac = k.probe.resolve(ctx, m.link, nil)
	}
	// With encrypt=always the switch need not pass addresses of containers, and should see none.
	// Only the last proof is a full one, for it alerts the member.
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
		answers = err == nil || m.legacy() && !onLink && api.CodeOf(err) == api.CodeConflict
	}
	switch {
	case passes:
		m.mac = mac
		return passed
	case answers && (onLink || m.mac == nil && mac != nil):
		return dropped
	case answers:
		return elsewhere
	case onLink:
		return seen
	}
	return silent
}

// outvoted reports whether self has to leave its LAN: the members that fail the proof outnumber
// self and those that are present. Of two equal groups, the one with the least id stays. A single
// node never does, for the other one may be unable to leave. Silent members have no vote.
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

// leave keeps this node from returning at once by a member that has moved with it.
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
