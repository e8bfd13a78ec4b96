package candidates

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// The interval between probes doubles from probeMin to probeMax while the status is stable.
	probeMin, probeMax = time.Minute, 15 * time.Minute
	// retryMin is the first interval after a probe that no server has answered.
	retryMin = time.Second
	// eventInterval is the least time between probes that observations cause.
	eventInterval = 5 * time.Second
	// missesToHide is how many dial-backs in a row must fail before a node counts as hidden.
	missesToHide = 3
	// missInterval lies between those, unless the node's address has changed: a short outage
	// must not hide a node.
	missInterval = 20 * time.Second
	// dialledHold is how long a public address stays published after a peer has last used it, so
	// that a node with two does not alternate.
	dialledHold = time.Minute
	// resolveInterval is between two lookups of the node's own name.
	resolveInterval = 30 * time.Second
)

// ProberConfig is what a Prober needs of its node.
type ProberConfig struct {
	Own       netip.AddrPort // where the node listens
	Advertise string         // its configured candidate; "": none
	Status    Status         // as stored
	Logger    *slog.Logger

	// Servers returns the other nodes that can dial back, in a stable order.
	Servers func() []ipam.NodeID
	// FindMe has a server dial this node at address and at the address that the request comes
	// from. It returns where the node has answered, zero for nowhere.
	FindMe func(ctx context.Context, server ipam.NodeID, address netip.AddrPort) (netip.AddrPort, error)
	// Role returns the node's present part in Raft.
	Role func() Role
	// MayPublish reports whether the node may replace its published address by addr although
	// peers reach the present one.
	MayPublish func(addr netip.Addr) bool
	// Resolve is the function Resolve.
	Resolve func(ctx context.Context, candidate string) ([]netip.AddrPort, error)
	// Changed is called with each new status, by Run's goroutine.
	Changed func(old, now Status)
}

// Role is a node's part in Raft.
type Role int

const (
	Follower Role = iota // outside Raft
	Member               // of Raft, and not its leader
	Leader
)

// Prober keeps a node's Status current. It has servers dial the node back after each change of
// address and periodically, takes note of the addresses at which peers reach the node, and
// resolves the node's name.
//
// One successful dial-back makes a node reachable; only missesToHide failures in a row hide it.
// A member of Raft is hidden only after it has moved, and a leader never.
type Prober struct {
	cfg  ProberConfig
	wake chan struct{} // capacity 1

	// Of Run's goroutine.
	status     Status
	misses     int // failed dial-backs in a row
	rounds     int // probes since the last change
	unanswered int // probes in a row that no server has answered

	mu       sync.Mutex // guards what follows
	observed map[ipam.NodeID]netip.Addr
	observer ipam.NodeID    // has seen a new address, which was not probed yet; "": nobody
	dialled  netip.AddrPort // the last public address other than at that a peer has used
	at       netip.AddrPort // what the node publishes
	atUsed   time.Time      // when a peer last used at
}

// NewProber returns a Prober that does nothing before Run.
func NewProber(cfg ProberConfig) *Prober {
	return &Prober{
		cfg: cfg, wake: make(chan struct{}, 1), status: cfg.Status,
		at: cfg.Status.Published(cfg.Own, cfg.Advertise), observed: map[ipam.NodeID]netip.Addr{},
	}
}

// Observed tells that a server sees this node's connections come from addr. It does not block.
func (p *Prober) Observed(server ipam.NodeID, addr netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.observed[server] == addr {
		return
	}
	p.observed[server] = addr
	if addr != p.cfg.Own.Addr() && addr != p.at.Addr() {
		p.observer = server
		chans.Notify(p.wake)
	}
}

// Dialled tells that a member has reached this node at an address. It does not block.
func (p *Prober) Dialled(at netip.AddrPort) {
	if !Public(at.Addr()) || Public(p.cfg.Own.Addr()) || p.cfg.Advertise != "" {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if at == p.at {
		p.atUsed, p.dialled = time.Now(), netip.AddrPort{}
		return
	}
	p.dialled = at
	chans.Notify(p.wake)
}

// Run keeps the status current until ctx ends.
func (p *Prober) Run(ctx context.Context) {
	if !p.status.Own.IsValid() || p.status.Name != "" && p.status.Name != p.name() {
		p.set(Status{Own: p.cfg.Own, Hidden: p.status.Hidden})
	}
	probeAt, probed := time.Now().Add(probeMin), time.Time{}
	if p.moved() || p.status.Hidden {
		probeAt = time.Now()
	}
	resolveAt := time.Now().Add(resolveInterval)
	for {
		if soon := probed.Add(eventInterval); p.pendingObserver() != "" && soon.Before(probeAt) {
			probeAt = soon
		}
		if !time.Now().Before(probeAt) {
			interval := p.probe(ctx)
			probed, probeAt = time.Now(), time.Now().Add(interval)
		}
		next := p.adoptDialled()
		if p.name() != "" {
			if !time.Now().Before(resolveAt) {
				p.set(p.status.Resolved(ctx, p.cfg.Own, p.name(), p.cfg.Resolve))
				resolveAt = time.Now().Add(resolveInterval)
			}
			next = min(next, time.Until(resolveAt))
		}
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-time.After(min(next, time.Until(probeAt))):
		}
	}
}

// name is the configured DNS name with its port, or "".
func (p *Prober) name() string {
	if IsName(p.cfg.Advertise) {
		return p.cfg.Advertise
	}
	return ""
}

func (p *Prober) moved() bool { return p.status.Own != p.cfg.Own }

// settled returns the status for the present address of the node.
func (p *Prober) settled() Status {
	if p.moved() {
		return Status{Own: p.cfg.Own, Hidden: p.status.Hidden}
	}
	return p.status
}

func (p *Prober) set(now Status) {
	old := p.status
	if now == old {
		return
	}
	p.status, p.rounds = now, 0
	p.mu.Lock()
	p.at = now.Published(p.cfg.Own, p.cfg.Advertise)
	p.mu.Unlock()
	p.cfg.Changed(old, now)
}

func (p *Prober) pendingObserver() ipam.NodeID {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.observer
}

// adoptDialled publishes the public address at which a member has reached this node: behind a
// 1:1 NAT, the only server has no other way to learn it. It returns when to call it again.
func (p *Prober) adoptDialled() time.Duration {
	p.mu.Lock()
	at, hold := p.dialled, time.Until(p.atUsed.Add(dialledHold))
	p.mu.Unlock()
	switch {
	case !at.IsValid() || at == p.settled().At || p.status.Hidden:
		return probeMax
	case hold > 0:
		return hold
	case !p.cfg.MayPublish(at.Addr()):
		return eventInterval
	}
	p.set(Status{Own: p.cfg.Own, At: at})
	p.Dialled(at) // starts its hold
	return probeMax
}

// probe has the node dialled back, and returns the time until the next probe.
func (p *Prober) probe(ctx context.Context) time.Duration {
	p.mu.Lock()
	observer := p.observer
	p.observer = ""
	p.mu.Unlock()
	role, now := p.cfg.Role(), p.settled()
	mayHide := role == Follower || role == Member && p.moved()
	if role == Leader && len(p.cfg.Servers()) == 0 {
		now.Hidden = false // all others have to dial it
	}
	// Raft dials its members all the time: only a public address is left to find.
	if !mayHide && !now.Hidden && (observer == "" || p.cfg.Advertise != "") {
		p.set(now)
		return probeMax
	}
	for {
		at, answered := p.ask(ctx, observer, now.Published(p.cfg.Own, p.cfg.Advertise))
		if !answered {
			p.unanswered++
			return backoff.Delay(p.unanswered-1, retryMin, probeMin)
		}
		p.unanswered = 0
		if at.IsValid() {
			now = p.reachedAt(now, at, role)
			break
		}
		if now.Hidden || !mayHide {
			break
		}
		if p.misses++; p.misses >= missesToHide {
			if now.Hidden = true; now.Name == "" {
				now.At = netip.AddrPort{}
			}
			break
		}
		if observer == "" && !p.moved() {
			return missInterval
		}
	}
	p.set(now)
	p.misses = 0
	if p.rounds++; now.Hidden && p.rounds > 1 { // confirmed, and each probe costs a home's line 8 KB
		return probeMax
	}
	return backoff.Delay(p.rounds-1, probeMin, probeMax)
}

// ask has one server dial back: after each miss another one, and at first the observer, if any.
func (p *Prober) ask(ctx context.Context, observer ipam.NodeID, address netip.AddrPort) (at netip.AddrPort, answered bool) {
	servers := p.cfg.Servers()
	if slices.Contains(servers, observer) {
		servers = unique(append([]ipam.NodeID{observer}, servers...))
	}
	for i := range servers {
		at, err := p.cfg.FindMe(ctx, servers[(p.misses+i)%len(servers)], address)
		if err == nil {
			return at, true
		}
		p.cfg.Logger.Debug("NAT probe not answered", "err", err)
	}
	return netip.AddrPort{}, false
}

// reachedAt returns s after a server has reached the node at an address.
func (p *Prober) reachedAt(s Status, at netip.AddrPort, role Role) Status {
	needed := s.Hidden || role == Follower
	s.Hidden = false
	switch {
	case p.cfg.Advertise != "":
	case Public(s.At.Addr()) && !Public(at.Addr()):
		// A server in the same private network says nothing about the public address.
	case at == p.cfg.Own:
		s.At = netip.AddrPort{}
	case needed || Public(at.Addr()) && p.cfg.MayPublish(at.Addr()):
		s.At = at
	}
	return s
}
