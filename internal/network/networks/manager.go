package networks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore/holder"
)

// Cluster is the replicated state, as far as this node has heard it.
type Cluster interface {
	View(func(*ipam.State))
	// CaughtUp reports whether the state has caught up with the cluster since the start.
	CaughtUp() bool
	// Barred returns why this node takes nothing new, nil when it does.
	Barred() error
	Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error
}

// Kernel keeps networks apart.
type Kernel interface {
	SetRealms(ctx context.Context, realms []netsetup.Realm, grants []netsetup.Grant) error
	InvalidRealms(realms []netsetup.Realm) map[string]error
	RealmFault(prefix netip.Prefix) error
	SetIngress(ctx context.Context, in netsetup.Ingress) error
	List(ctx context.Context) ([]netsetup.Endpoint, error)
}

// Config is what a Manager needs.
type Config struct {
	Node    ipam.NodeID
	File    string // keeps the plan for a start without a leader
	Cluster Cluster
	Kernel  Kernel
	Logger  *slog.Logger
}

const (
	// minRetry and maxRetry bound the delay before what has failed is tried again.
	minRetry, maxRetry = 200 * time.Millisecond, 10 * time.Second
	// emptyPause is how often a network that was removed is looked at, until it is empty.
	emptyPause = 500 * time.Millisecond
	// catchUpInterval is how often the plan is compared until the state has caught up.
	catchUpInterval = time.Second
	// claimPause is between two attempts to get a subnet, and claimWait bounds one.
	claimPause, claimWait = 5 * time.Second, 3 * time.Second
)

// Manager makes this node follow what the cluster says of its networks. Make it with New, call
// Start before anything is attached, and run it with Run.
type Manager struct {
	cfg Config
	*Holders
	wake    chan struct{}
	told    string               // the error that was logged last
	retries int                  // rounds that have failed in a row
	plan    atomic.Pointer[Plan] // the latest that was followed
	changed atomic.Pointer[func()]
	leaving []Network // as the node remembered them at its start
	kept    memory    // as it is on disk
	settled bool      // the kernel has the plan in force, as a whole

	mu      sync.Mutex       // guards what follows
	inForce uint64           // index of the latest plan that is in force, but for failed
	problem error            // why a later plan is not in force
	failed  map[string]error // by name, the networks that this node cannot program; never modified
	moved   chan struct{}    // closed when any of them has changed
}

// New returns a manager that knows what the node remembers.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, wake: make(chan struct{}, 1), moved: make(chan struct{}), Holders: &Holders{}}
	m.recall()
	return m
}

// Elsewhere returns a function that reports whether an address is of another network than the
// first, by what is known now.
func (m *Manager) Elsewhere() func(netip.Addr) bool {
	others := append(m.latest().others(), m.leaving...)
	return func(a netip.Addr) bool {
		return slices.ContainsFunc(others, func(n Network) bool { return n.Subnet.Prefix.Contains(a) })
	}
}

// Start has the addresses of all other networks than the first, whose holder is given, handed
// out from now on. A part that fails is tried again by Run.
func (m *Manager) Start(ctx context.Context, first *holder.Holder, network string) {
	m.first, m.name = first, network
	live := m.liveLister(ctx)
	for _, n := range m.leaving { // before the others: an address is one holder's
		if err := m.open(ctx, n, live(n)); err != nil {
			m.cfg.Logger.Warn("addresses of a removed network are not known", "network", n.Name, "err", err)
		}
	}
	m.round(ctx)
}

// OnChange has fn called when the networks that containers may ask for have changed.
func (m *Manager) OnChange(fn func()) { m.changed.Store(&fn) }

// Changed has the plan compared with the state. It never blocks.
func (m *Manager) Changed() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Run follows the cluster until ctx ends, and then closes all holders, the first one last: the
// journal is its own.
func (m *Manager) Run(ctx context.Context) error {
	working, stop := context.WithCancel(context.WithoutCancel(ctx))
	first := make(chan error, 1)
	go func() { first <- m.first.Run(working) }()
	claims := make(chan struct{})
	go func() {
		defer close(claims)
		m.keepClaiming(ctx)
	}()
	for pause := m.round(ctx); ctx.Err() == nil; pause = m.round(ctx) {
		var again <-chan time.Time
		if pause > 0 {
			again = time.After(pause)
		}
		select {
		case <-ctx.Done():
		case <-m.wake:
		case <-again:
		}
	}
	<-claims
	m.Close()
	stop()
	return <-first
}

// round follows the latest plan, and returns when to look again; 0: when something changes.
func (m *Manager) round(ctx context.Context) (pause time.Duration) {
	if ctx.Err() != nil {
		return 0
	}
	err := m.follow(ctx, m.latest())
	switch text := fmt.Sprint(err); {
	case err == nil:
		m.told, m.retries = "", 0
	case text != m.told && ctx.Err() == nil:
		m.told = text
		m.cfg.Logger.Warn("the networks are not as the cluster says, will retry", "err", err)
	}
	switch {
	case slices.ContainsFunc(m.all(), func(o *opened) bool { return o.retired }):
		return emptyPause
	case err != nil:
		m.retries++
		return backoff.Delay(m.retries-1, minRetry, maxRetry)
	case !m.cfg.Cluster.CaughtUp(): // catching up may change nothing, and still ends Ingress.Partial
		return catchUpInterval
	}
	return 0
}

// latest is the plan by the newest that this node has heard: a state that has not caught up may
// be older than what was in force when the node ended.
func (m *Manager) latest() (p Plan) {
	was := *m.plan.Load()
	m.cfg.Cluster.View(func(s *ipam.State) { p = PlanOf(s, m.cfg.Node).keepHeld(s, was, m.cfg.Node) })
	if !m.cfg.Cluster.CaughtUp() && !p.newer(was) {
		return was
	}
	return p
}

// follow puts a plan in force: who has lost a subnet binds nothing there any more, then the
// walls stand, then new subnets are opened. A network that fails at any step binds no address,
// and the others go on.
func (m *Manager) follow(ctx context.Context, p Plan) error {
	m.part(p)
	before := *m.plan.Load()
	realms, _ := m.realms(p)
	failed := m.cfg.Kernel.InvalidRealms(realms)
	usable := p.without(failed)
	err := m.setIngress(ctx, usable)
	if !m.settled || !p.same(before) {
		realms, grants := m.realms(usable)
		err = errors.Join(err, m.cfg.Kernel.SetRealms(ctx, realms, grants))
	}
	saveErr := m.remember(p)
	err = errors.Join(err, saveErr)
	maps.Copy(failed, m.openAll(ctx, usable, saveErr))
	m.plan.Store(&p)

	m.mu.Lock()
	otherFailures := !maps.EqualFunc(m.failed, failed, func(_, _ error) bool { return true })
	m.problem, m.failed = err, failed
	if err == nil {
		m.inForce = p.Index
	}
	close(m.moved)
	m.moved = make(chan struct{})
	m.mu.Unlock()
	m.settled = err == nil && len(failed) == 0
	if fn := m.changed.Load(); fn != nil && (otherFailures || !before.sameForAgent(p)) {
		(*fn)()
	}
	return errors.Join(m.Failure(), m.closeEmpty(ctx))
}

// part retires the holders whose subnets are not this node's by the plan.
func (m *Manager) part(p Plan) {
	byID := make(map[uint32]ipam.Subnet, len(p.Networks))
	for _, n := range p.Networks {
		byID[n.ID] = n.Subnet
	}
	for _, o := range m.all() {
		is, there := byID[o.network.ID]
		was := o.network.Subnet
		switch {
		case there && is.SubnetKey == was.SubnetKey && is.Epoch == was.Epoch && !o.retired:
		case there && is.SubnetKey == was.SubnetKey: // handed out to this node anew
			m.close(o)
		case !o.retired || o.gone == there:
			m.retire(o, !there)
		}
	}
}

// realms is Plan.realms, with the subnet that this node once had in a network in which it has
// none: what runs there goes on.
func (m *Manager) realms(p Plan) ([]netsetup.Realm, []netsetup.Grant) {
	left := map[string]netip.Prefix{}
	for _, o := range slices.Backward(m.all()) {
		if !o.gone {
			left[o.network.Name] = o.network.Subnet.Prefix
		}
	}
	realms, grants := p.realms()
	for i, r := range realms {
		if !r.Subnet.IsValid() {
			realms[i].Subnet = left[r.Name]
		}
	}
	return realms, grants
}

// openAll opens the subnets that the plan has and nobody hands out yet, unless saveErr says that
// a restart would not know them. It returns, by name, the networks that cannot be used.
func (m *Manager) openAll(ctx context.Context, p Plan, saveErr error) map[string]error {
	failed := map[string]error{}
	open, live := m.all(), m.liveLister(ctx)
	ids := make(map[ipam.SubnetKey]uint32, len(open))
	for _, o := range open {
		ids[o.network.Subnet.SubnetKey] = o.network.ID
	}
	for _, n := range p.others() {
		err := m.cfg.Kernel.RealmFault(n.Prefix)
		if err == nil && n.Subnet.Prefix.IsValid() && ids[n.Subnet.SubnetKey] != n.ID {
			switch i := slices.IndexFunc(open, func(o *opened) bool { return o.network.Subnet.Prefix.Overlaps(n.Subnet.Prefix) }); {
			case i >= 0:
				err = fmt.Errorf("containers of the former network %s still have addresses in %s", open[i].network.Name, n.Subnet.Prefix)
			case saveErr != nil:
				err = saveErr
			default:
				err = m.open(ctx, n, live(n))
			}
		}
		if err != nil {
			failed[n.Name] = err
		}
	}
	return failed
}

// liveLister returns a function that lists the interfaces in the kernel with addresses of this
// node's subnet in a network. The kernel is asked once, at the first call.
func (m *Manager) liveLister(ctx context.Context) func(Network) []holder.Live {
	all := sync.OnceValue(func() []netsetup.Endpoint {
		all, err := m.cfg.Kernel.List(ctx)
		if err != nil {
			m.cfg.Logger.Warn("endpoints are not known", "err", err)
		}
		return all
	})
	return func(n Network) (out []holder.Live) {
		for _, e := range all() {
			if n.Subnet.Prefix.Contains(e.Addr) {
				out = append(out, holder.Live{Addr: e.Addr, Owner: e.Owner})
			}
		}
		return out
	}
}

// closeEmpty ends the holders that have handed out their last address.
func (m *Manager) closeEmpty(ctx context.Context) error {
	var errs []error
	closed := false
	for _, o := range m.all() {
		if !o.retired {
			continue
		}
		m.settled = false // the kernel has to forget its subnet
		if len(o.All()) > 0 {
			continue
		}
		m.close(o)
		closed = true
		errs = append(errs, m.first.Forget(ctx, o.network.Subnet.SubnetKey))
	}
	if closed {
		errs = append(errs, m.remember(*m.plan.Load()))
		m.Changed() // its addresses may be another network's by now
	}
	return errors.Join(errs...)
}
