package monitor

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// stepInterval and stepBurst rate-limit the loop in Run, because each iteration visits all peers. The loop normally
// runs at most once per stepInterval, but may run stepBurst times in a row after an idle period.
//
// A single probe takes two iterations: one to start it and one to report its result. The burst avoids an extra sleep
// between the two.
const stepInterval, stepBurst = 20 * time.Millisecond, 3

// Config configures a Monitor. It must not be changed after New.
type Config struct {
	Logger *slog.Logger // nil discards
	// OnChange, if not nil, is called by Run when a peer dies or recovers, or when the result of Save changes. It may
	// call the Monitor's methods.
	OnChange func()
}

// Monitor probes the peers of one node. Make it with New, run it with Run. Its methods may be
// called concurrently, and only Run blocks.
type Monitor struct {
	cfg   Config
	probe func(context.Context, Target) result // replaced in tests
	wake  chan struct{}                        // capacity 1

	mu         sync.Mutex // guards what follows, and the records
	peers      map[ipam.NodeID]*record
	replicated map[ipam.NodeID]bool
	retargeted bool // the targets have changed since the last OnChange
}

// New returns a Monitor that resumes from a saved state, which may be the zero value.
func New(cfg Config, saved Saved) *Monitor {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	m := &Monitor{cfg: cfg, probe: connect, wake: make(chan struct{}, 1), peers: map[ipam.NodeID]*record{}}
	for _, t := range saved.Targets {
		m.peers[t.ID] = &record{Target: t}
	}
	for _, id := range saved.Answered {
		if r := m.peers[id]; r != nil {
			r.restored = true
		}
	}
	for _, id := range saved.Dead {
		r := cmp.Or(m.peers[id], &record{Target: Target{ID: id}}) // earlier releases saved no targets
		r.dead, r.deadSince, r.reported.dead = true, time.Now(), true
		m.peers[id] = r
	}
	return m
}

// Save returns the state that a later process needs to resume monitoring without the agent.
func (m *Monitor) Save() (s Saved) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(m.peers)) {
		r := m.peers[id]
		s.Targets = append(s.Targets, r.Target)
		if r.answered || r.restored {
			s.Answered = append(s.Answered, id)
		}
		if r.dead && !m.behindSilentRelay(r) {
			s.Dead = append(s.Dead, id)
		}
	}
	return s
}

// Apply processes an update from the agent.
func (m *Monitor) Apply(u Update) {
	if u.Targets == nil && len(u.Heard) == 0 {
		return
	}
	defer chans.Notify(m.wake)
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if u.Targets != nil {
		m.setTargets(u.Targets, u.Partial, now)
	}
	for _, id := range u.Heard {
		if r := m.peers[id]; r != nil {
			m.update(r, now, func() { r.noteAnswer(now.Add(-u.HeardWithin)) })
		}
	}
}

func (m *Monitor) setTargets(targets []Target, partial bool, now time.Time) {
	listed := make(map[ipam.NodeID]bool, len(targets))
	for _, t := range targets {
		listed[t.ID] = true
		r := m.peers[t.ID]
		if r == nil {
			r = &record{replicated: m.replicated[t.ID]}
			m.peers[t.ID] = r
		}
		if r.Target == t || partial && r.Addr.IsValid() {
			continue
		}
		if r.Relay != t.Relay && m.behindSilentRelay(r) {
			r.relayProof = now.Add(handshakeGrace)
		}
		r.retarget(t, now)
		m.retargeted = true
	}
	for id := range m.peers {
		if !partial && !listed[id] {
			delete(m.peers, id)
			m.retargeted = true
		}
	}
}

// SetReplicated sets the peers that run a container whose DNS name is shared with containers on other nodes. The
// Monitor takes ownership of the map.
func (m *Monitor) SetReplicated(ids map[ipam.NodeID]bool) {
	defer chans.Notify(m.wake)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replicated = ids
	for id, r := range m.peers {
		r.replicated = ids[id]
	}
}

// Use records that DNS clients have just looked up containers on these peers.
func (m *Monitor) Use(ids []ipam.NodeID) {
	if len(ids) == 0 {
		return
	}
	defer chans.Notify(m.wake)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range ids {
		if r := m.peers[id]; r != nil {
			r.used = time.Now()
		}
	}
}

// Snapshot returns the peers that are probed or dead.
func (m *Monitor) Snapshot() Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, s := time.Now(), Snapshot{}
	for id, r := range m.peers {
		if r.dead || m.interval(r, now) > 0 {
			s[id] = m.describe(r, now)
		}
	}
	return s
}

func (m *Monitor) describe(r *record, now time.Time) Peer {
	p := Peer{
		Name: r.Name, Path: r.Path, Addr: r.Addr, Source: r.Source, State: Unknown, RTT: r.rtt, Silence: -1, Unanswered: r.misses,
		RelayDown: r.dead && m.behindSilentRelay(r), Missing: r.missing(), Stalled: r.stalled(now),
	}
	if !r.lastAnswer.IsZero() {
		p.Silence = now.Sub(r.lastAnswer)
	}
	if relay := m.peers[r.Relay]; relay != nil {
		p.Relay = relay.Name
	}
	recentAnswer := p.Silence >= 0 && p.Silence < refreshInterval
	switch {
	case r.dead:
		p.State = Dead
	case r.answered, recentAnswer && !p.Stalled && !p.Missing:
		p.State = Alive
	}
	return p
}

func (m *Monitor) interval(r *record, now time.Time) time.Duration {
	return r.interval(now, len(m.peers) < MaxMesh)
}

// behindSilentRelay reports whether both the peer and its relay have stopped answering, so that the relay may be at
// fault.
func (m *Monitor) behindSilentRelay(r *record) bool {
	relay := m.peers[r.Relay]
	peerSilent := r.misses > 0 || r.dead
	relaySilent := relay != nil && relay.answered && relay.lastAnswer.Before(r.relayProof)
	return peerSilent && relaySilent
}

// update applies change to a peer's record. If the peer is a relay and has just died, the peers behind it are probed
// immediately. If the relay has just recovered, those peers get a grace period to reconnect to it.
func (m *Monitor) update(r *record, now time.Time, change func()) {
	wasDead, lastAnswer := r.dead, r.lastAnswer
	change()
	if r.dead == wasDead {
		return
	}
	for _, other := range m.peers {
		switch {
		case other.Relay != r.ID:
		case r.dead:
			other.urgent = true
		case (other.misses > 0 || other.dead) && lastAnswer.Before(other.relayProof):
			other.relayProof, other.deadSince = now.Add(handshakeGrace), now
		}
	}
}

// Run probes the peers until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	var next time.Time // the earliest start of the next round
	for {
		due, wait := m.schedule()
		for r, t := range due {
			probes.Go(func() { m.finish(r, t, m.probe(ctx, t)) })
		}
		m.report()
		now := time.Now()
		if oldest := now.Add(-stepBurst * stepInterval); next.Before(oldest) {
			next = oldest
		}
		next = next.Add(stepInterval)
		if next.After(now) && !chans.Sleep(ctx, next.Sub(now)) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-time.After(wait - time.Since(now)):
		}
	}
}

// schedule returns the probes that are due and marks them as running. It also returns the time until the next probe is
// due.
func (m *Monitor) schedule() (due map[*record]Target, wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	due, wait = map[*record]Target{}, time.Hour
	for _, r := range m.peers {
		interval := m.interval(r, now)
		if r.running || interval == 0 {
			continue
		}
		if left := r.due(now, interval).Sub(now); left > 0 {
			wait = min(wait, left)
			continue
		}
		r.running, r.urgent, r.started = true, false, now
		r.attempts++
		due[r] = r.Target
	}
	return due, wait
}

// finish records the result of a probe that went to t.
func (m *Monitor) finish(r *record, t Target, res result) {
	defer chans.Notify(m.wake)
	m.mu.Lock()
	defer m.mu.Unlock()
	r.running = false
	if r.Addr != t.Addr {
		return
	}
	now := time.Now()
	m.update(r, now, func() { r.noteResult(res, now) })
	if m.behindSilentRelay(r) && !now.Before(r.relayProof) && !m.peers[r.Relay].dead {
		m.peers[r.Relay].urgent = true
	}
}

// report logs the peers that have died or returned, and calls OnChange.
func (m *Monitor) report() {
	type change struct {
		peer Peer
		was  verdict
	}
	var changes []change
	m.mu.Lock()
	now, retargeted := time.Now(), m.retargeted
	m.retargeted = false
	for _, r := range m.peers {
		if v := (verdict{r.dead, r.dead && m.behindSilentRelay(r), r.missing(), r.answered}); v != r.reported {
			changes = append(changes, change{m.describe(r, now), r.reported})
			r.reported = v
		}
	}
	m.mu.Unlock()
	for _, c := range changes {
		attrs := []any{"machine", c.peer.Name, "path", c.peer.Path, "address", c.peer.Addr}
		switch {
		case c.peer.RelayDown && !c.was.relayDown:
			m.cfg.Logger.Warn("a machine is cut off: its relay does not answer", append(attrs, "relay", c.peer.Relay)...)
		case c.peer.Down() && (!c.was.dead || c.was.relayDown):
			m.cfg.Logger.Warn("a machine does not answer", attrs...)
		case c.peer.State == Alive && c.was.dead:
			m.cfg.Logger.Info("a machine answers again", attrs...)
		}
	}
	if (retargeted || len(changes) > 0) && m.cfg.OnChange != nil {
		m.cfg.OnChange()
	}
}
