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
	// retryMin is the initial retry delay when no server answers a probe request.
	retryMin = time.Second
	// eventInterval is the minimum time between probes that are triggered by a newly observed address.
	eventInterval = 5 * time.Second
	// missesToHide is how many dial-backs in a row must fail before a node counts as hidden.
	missesToHide = 3
	// missInterval is the delay before the next probe after a server has failed to dial this node. It spreads out the
	// attempts, so that a short outage is not mistaken for a NAT. The delay is skipped if the node's address has
	// changed.
	missInterval = 20 * time.Second
	// dialledHold is how long a public address stays published after a peer last used it. It keeps a node with two
	// public addresses from flapping between them.
	dialledHold = time.Minute
	// resolveInterval is the time between lookups of the node's own DNS name.
	resolveInterval = 30 * time.Second
)

// ProberConfig configures a Prober.
type ProberConfig struct {
	Own       netip.AddrPort // where the node listens
	Advertise string         // the configured advertise address, or ""
	Status    Status         // the status saved by the previous run
	Logger    *slog.Logger

	// Servers returns the other nodes that can dial back, in a stable order.
	Servers func() []ipam.NodeID
	// FindMe asks a server to dial this node at address and at the request's source address. It returns the address at
	// which the node answered, or the zero value if neither worked.
	FindMe func(ctx context.Context, server ipam.NodeID, address netip.AddrPort) (netip.AddrPort, error)
	// Role returns the node's current role in Raft.
	Role func() Role
	// MayPublish reports whether the node may publish addr even though its current address still works.
	MayPublish func(addr netip.Addr) bool
	// Resolve looks up a candidate's DNS name. Outside tests it is this package's Resolve function.
	Resolve func(ctx context.Context, candidate string) ([]netip.AddrPort, error)
	// Changed is called with each new status, by Run's goroutine.
	Changed func(old, now Status)
}

// Role is a node's role in Raft.
type Role int

const (
	Follower Role = iota // outside Raft
	Member               // in Raft, but not the leader
	Leader
)

// Prober keeps a node's Status current. It asks servers to dial the node back, both periodically and after each address
// change. It also records the addresses at which peers reach the node, and resolves the node's DNS name.
//
// One successful dial-back marks the node as reachable, and missesToHide consecutive failures mark it as hidden. A Raft
// member can become hidden only after its address has changed. A leader never becomes hidden.
type Prober struct {
	cfg  ProberConfig
	wake chan struct{} // capacity 1

	// These fields are used only by Run's goroutine.
	status     Status
	misses     int // failed dial-backs in a row
	rounds     int // probes since the last change
	unanswered int // probes in a row that no server has answered

	mu       sync.Mutex // guards what follows
	observed map[ipam.NodeID]netip.Addr
	observer ipam.NodeID    // the server that saw a new, unprobed address, or ""
	dialled  netip.AddrPort // the last unpublished public address that a peer dialled
	at       netip.AddrPort // the published address
	atUsed   time.Time      // when a peer last dialled the published address
}

// NewProber returns a Prober that does nothing before Run.
func NewProber(cfg ProberConfig) *Prober {
	return &Prober{
		cfg: cfg, wake: make(chan struct{}, 1), status: cfg.Status,
		at: cfg.Status.Published(cfg.Own, cfg.Advertise), observed: map[ipam.NodeID]netip.Addr{},
	}
}

// Observed records that a server sees addr as the source of this node's connections. It does not block.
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

// Dialled records that a member has reached this node at an address. It does not block.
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

// currentStatus returns the parts of the last probe's result that still apply. If the node's listen address has changed
// since that probe, the discovered address is obsolete and only the Hidden flag is kept.
func (p *Prober) currentStatus() Status {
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

// adoptDialled publishes the public address that another member used to reach this node. It returns how long to wait
// before calling it again.
//
// If a cluster's only server is behind a 1:1 NAT, this is the only way for it to learn its public address.
func (p *Prober) adoptDialled() time.Duration {
	p.mu.Lock()
	at, hold := p.dialled, time.Until(p.atUsed.Add(dialledHold))
	p.mu.Unlock()
	switch {
	case !at.IsValid() || at == p.currentStatus().At || p.status.Hidden:
		return probeMax
	case hold > 0:
		return hold
	case !p.cfg.MayPublish(at.Addr()):
		return eventInterval
	}
	p.set(Status{Own: p.cfg.Own, At: at})
	p.Dialled(at) // Keep the new address for at least dialledHold.
	return probeMax
}

// probe asks a server to dial this node back, and returns the time until the next probe.
func (p *Prober) probe(ctx context.Context) time.Duration {
	p.mu.Lock()
	observer := p.observer
	p.observer = ""
	p.mu.Unlock()
	role, now := p.cfg.Role(), p.currentStatus()
	mayHide := role == Follower || role == Member && p.moved()
	if role == Leader && len(p.cfg.Servers()) == 0 {
		now.Hidden = false // All other nodes must dial the only server.
	}
	// Skip the probe if it could change neither the Hidden flag nor the published address. This is the usual case for a
	// Raft member, because Raft's own traffic shows that the member is reachable.
	staysReachable := !mayHide && !now.Hidden
	keepsAddress := observer == "" || p.cfg.Advertise != ""
	if staysReachable && keepsAddress {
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
		p.misses++
		if p.misses >= missesToHide {
			now.Hidden = true
			if now.Name == "" {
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
	// Probe rarely once the NAT is confirmed, because each probe costs 8 KB of traffic.
	p.rounds++
	if now.Hidden && p.rounds > 1 {
		return probeMax
	}
	return backoff.Delay(p.rounds-1, probeMin, probeMax)
}

// ask requests a dial-back from each server in turn, until one answers. It normally starts with observer, the server
// that reported this node's address. Each consecutive failed dial-back moves the starting point to the next server.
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

// reachedAt returns s, updated for a successful dial-back at the given address.
func (p *Prober) reachedAt(s Status, at netip.AddrPort, role Role) Status {
	needed := s.Hidden || role == Follower
	s.Hidden = false
	switch {
	case p.cfg.Advertise != "":
	case Public(s.At.Addr()) && !Public(at.Addr()):
		// Keep the public address. This server reached the node over a private network, which does not mean that the
		// public address has stopped working.
	case at == p.cfg.Own:
		s.At = netip.AddrPort{}
	case needed || Public(at.Addr()) && p.cfg.MayPublish(at.Addr()):
		s.At = at
	}
	return s
}
