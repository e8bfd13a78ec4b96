package monitor

import (
	"cmp"
	"time"
)

const (
	// deadAfter is the number of consecutive unanswered probes after which a peer is dead.
	deadAfter = 3
	// returnWindow is how long a dead peer is probed continuously, because most dead peers are just rebooting.
	returnWindow = time.Minute
	// refreshInterval is the maximum time between probes of a peer whose packets keep arriving.
	refreshInterval = time.Minute
	// fastUse and slowUse determine how long a peer is probed after a DNS client has looked up one of the peer's
	// containers. Probes are frequent until fastUse has elapsed, and continue at a low rate until slowUse has elapsed.
	fastUse, slowUse = 30 * time.Second, 10 * time.Minute
	// handshakeGrace is how long the tunnel to a healthy peer may stay silent. It is chosen to exceed two normal
	// delays. WireGuard takes up to 10 s to acknowledge a packet. A node behind a NAT takes up to 12 s to notice a
	// peer's reboot and start a new handshake.
	handshakeGrace = 15 * time.Second
)

// record is the state of one peer. Monitor.mu guards it.
type record struct {
	Target
	replicated bool      // see Monitor.SetReplicated
	used       time.Time // see Monitor.Use

	running  bool      // a probe is under way
	urgent   bool      // the next probe is due at once
	started  time.Time // when the last probe started
	attempts int       // probes at Addr, until the first answer
	answered bool      // the peer has answered this process at Addr
	restored bool      // the peer answered an earlier process at Addr

	rtt        time.Duration
	lastAnswer time.Time // when a probe reply or any other packet last arrived
	misses     int       // unanswered probes since lastAnswer
	firstMiss  time.Time // when the first unanswered probe was sent
	dead       bool
	deadSince  time.Time
	// relayProof is the time when the peer first missed a probe. It is used to tell a dead peer from a dead relay: any
	// later answer from the relay proves that the peer itself is at fault. The time is moved forward when the relay
	// recovers or is replaced, so that the peer can reconnect first.
	relayProof time.Time

	reported verdict
}

// verdict summarizes a peer's health. OnChange is called whenever one of these fields changes.
type verdict struct{ dead, relayDown, missing, answered bool }

// retarget changes how the peer is probed. A dead peer stays dead until it answers.
func (r *record) retarget(t Target, now time.Time) {
	if t.Addr != r.Addr {
		r.answered, r.restored, r.rtt, r.misses = false, false, 0, 0
		r.dead = r.dead && t.Addr.IsValid()
	}
	if t.Addr != r.Addr || t.Path != r.Path || t.Relay != r.Relay {
		r.attempts, r.urgent, r.deadSince = 0, true, now
	}
	r.Target = t
}

// interval returns the time between probes of a responsive peer, or zero if the peer is not probed. mesh is true if the
// cluster has at most MaxMesh nodes.
func (r *record) interval(now time.Time, mesh bool) time.Duration {
	switch {
	case !r.Addr.IsValid():
		return 0
	case r.usedWithin(fastUse, now), r.replicated && mesh:
		return FastInterval
	case r.usedWithin(slowUse, now), r.replicated, r.dead:
		return cmp.Or(r.Interval, SlowInterval)
	}
	return r.Interval
}

func (r *record) usedWithin(d time.Duration, now time.Time) bool {
	return !r.used.IsZero() && now.Sub(r.used) < d
}

// due returns the time of the next probe. Probes are at least probeTimeout apart, even if they fail immediately, for
// example on an unreachable route.
func (r *record) due(now time.Time, interval time.Duration) time.Time {
	earliest := r.started.Add(probeTimeout)
	switch {
	case r.urgent:
		return earliest
	case r.dead:
		if now.Sub(r.deadSince) < returnWindow || r.usedWithin(fastUse, now) || r.Interval == FastInterval {
			return earliest
		}
		return r.started.Add(interval)
	case !r.answered:
		return r.started.Add(min(probeTimeout<<min(r.attempts/deadAfter, 8), interval))
	case r.misses > 0:
		return earliest
	}
	next := r.lastAnswer.Add(interval)
	if refresh := r.started.Add(refreshInterval); refresh.Before(next) {
		return refresh
	}
	if next.Before(earliest) {
		return earliest
	}
	return next
}

// noteAnswer records that the peer was alive at the given time.
func (r *record) noteAnswer(at time.Time) {
	if !at.After(r.lastAnswer) {
		return
	}
	if !r.answered && (r.lastAnswer.IsZero() || r.stalled(at)) {
		r.attempts = 0 // The peer's tunnel has come up.
	}
	r.lastAnswer, r.misses, r.dead = at, 0, false
}

// noteResult records the outcome of the last probe.
func (r *record) noteResult(res result, now time.Time) {
	switch res {
	case answered:
		// If the SYN was retransmitted, the duration reflects the kernel's timer rather than the round-trip time.
		if took := now.Sub(r.started); took < synRetry || r.rtt == 0 || r.rtt >= synRetry {
			r.rtt = took
		}
		r.answered = true
		r.noteAnswer(now)
	case unanswered:
		if r.lastAnswer.After(r.started) {
			return
		}
		r.misses++
		if r.misses == 1 {
			r.firstMiss = r.started
		}
		if r.misses == 1 && !r.dead {
			r.relayProof = now
		}
		if r.misses >= deadAfter && r.answered && !r.dead {
			r.dead, r.deadSince = true, now
		}
	case inconclusive:
	}
}

// stalled reports whether the peer's answer to a probe is overdue.
//
// One missed probe is enough if the peer has answered before. A peer that has never answered may be healthy behind a
// firewall that drops all probes. WireGuard still acknowledges those packets, but only after a delay. Such a peer
// therefore counts as stalled only after handshakeGrace.
func (r *record) stalled(now time.Time) bool {
	everAnswered := r.answered || r.restored
	graceExpired := now.Sub(r.firstMiss) >= handshakeGrace
	return r.misses > 0 && (everAnswered || graceExpired)
}

func (r *record) missing() bool {
	silentSinceRestart := r.restored && !r.answered
	return silentSinceRestart && !r.dead && r.misses >= deadAfter
}
