package networks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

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
	// retryPause is between two attempts to do what has failed.
	retryPause = 200 * time.Millisecond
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
	plan    atomic.Pointer[Plan] // that is in force
	changed atomic.Pointer[func()]
	leaving []Network // as the node remembered them at its start
	kept    memory    // as it is on disk
	settled bool      // the kernel has the plan in force, as a whole

	mu      sync.Mutex    // guards what follows
	problem error         // why a later plan is not in force
	moved   chan struct{} // closed when plan or problem have changed
}

// New returns a manager that knows what the node remembers.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, wake: make(chan struct{}, 1), moved: make(chan struct{}), Holders: &Holders{}}
	m.recall()
	return m
}

// Elsewhere reports whether an address is of another network than the first.
func (m *Manager) Elsewhere(a netip.Addr) bool {
	within := func(n Network) bool { return n.Subnet.Prefix.Contains(a) }
	return slices.ContainsFunc(m.latest().others(), within) || slices.ContainsFunc(m.leaving, within)
}

// Start has the addresses of all other networks than the first, whose holder is given, handed
// out from now on. A part that fails is tried again by Run.
func (m *Manager) Start(ctx context.Context, first *holder.Holder, network string) {
	m.first, m.name = first, network
	for _, n := range m.leaving { // before the others: an address is one holder's
		if err := m.open(ctx, n, m.live(ctx, n)); err != nil {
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
		m.told = ""
	case text != m.told && ctx.Err() == nil:
		m.told = text
		m.cfg.Logger.Warn("the networks are not as the cluster says, will retry", "err", err)
	}
	switch {
	case err != nil:
		return retryPause
	case slices.ContainsFunc(m.all(), func(o *opened) bool { return o.retired }):
		return emptyPause
	case !m.cfg.Cluster.CaughtUp(): // catching up may change nothing, and still ends Ingress.Partial
		return catchUpInterval
	}
	return 0
}

// latest is the plan by the newest that this node has heard: a state that has not caught up may
// be older than what was in force when the node ended.
func (m *Manager) latest() (p Plan) {
	m.cfg.Cluster.View(func(s *ipam.State) { p = PlanOf(s, m.cfg.Node) })
	if was := *m.plan.Load(); !m.cfg.Cluster.CaughtUp() && !p.newer(was) {
		return was
	}
	return p
}

// follow puts a plan in force: who has lost a subnet binds nothing there any more, then the
// walls stand, then new subnets are opened.
func (m *Manager) follow(ctx context.Context, p Plan) error {
	m.part(p)
	before := *m.plan.Load()
	realms, grants := p.realms()
	for i, r := range realms {
		if !r.Subnet.IsValid() { // what runs there goes on
			realms[i].Subnet = m.left(r.Name)
		}
	}
	err := m.setIngress(ctx, p)
	if !m.settled || !p.same(before) {
		err = errors.Join(err, m.cfg.Kernel.SetRealms(ctx, realms, grants))
	}
	if err == nil {
		err = m.remember(p)
	}
	if err == nil {
		err = m.openAll(ctx, p)
	}
	if err == nil {
		m.plan.Store(&p)
	}
	m.mu.Lock()
	m.problem = err
	close(m.moved)
	m.moved = make(chan struct{})
	m.mu.Unlock()
	m.settled = err == nil
	if fn := m.changed.Load(); err == nil && fn != nil && !before.sameForAgent(p) {
		(*fn)()
	}
	return errors.Join(err, m.closeEmpty(ctx))
}

// part retires the holders whose subnets are not this node's by the plan.
func (m *Manager) part(p Plan) {
	for _, o := range m.all() {
		n, there := p.byID(o.network.ID)
		was := o.network.Subnet
		switch {
		case there && n.Subnet.SubnetKey == was.SubnetKey && n.Subnet.Epoch == was.Epoch:
		case there && n.Subnet.SubnetKey == was.SubnetKey: // handed out to this node anew
			m.close(o)
		case !o.retired || o.gone == there:
			m.retire(o, !there)
		}
	}
}

// left returns the subnet that this node once had in a network, while something is there.
func (m *Manager) left(network string) netip.Prefix {
	for _, o := range m.all() {
		if o.network.Name == network && !o.gone {
			return o.network.Subnet.Prefix
		}
	}
	return netip.Prefix{}
}

// openAll opens the subnets that the plan has and nobody hands out yet.
func (m *Manager) openAll(ctx context.Context, p Plan) error {
	var errs []error
	open := m.all()
	for _, n := range p.others() {
		same := func(o *opened) bool { return o.network.ID == n.ID && o.network.Subnet.SubnetKey == n.Subnet.SubnetKey }
		if !n.Subnet.Prefix.IsValid() || slices.ContainsFunc(open, same) {
			continue
		}
		if i := slices.IndexFunc(open, func(o *opened) bool { return o.network.Subnet.Prefix.Overlaps(n.Subnet.Prefix) }); i >= 0 {
			errs = append(errs, fmt.Errorf("%s of network %s: containers of the former network %s still have addresses there", n.Subnet.Prefix, n.Name, open[i].network.Name))
			continue
		}
		if err := m.open(ctx, n, m.live(ctx, n)); err != nil {
			errs = append(errs, fmt.Errorf("network %s: %w", n.Name, err))
		}
	}
	return errors.Join(errs...)
}

// live are the interfaces in the kernel with addresses of this node's subnet in a network.
func (m *Manager) live(ctx context.Context, n Network) (out []holder.Live) {
	all, err := m.cfg.Kernel.List(ctx)
	if err != nil {
		m.cfg.Logger.Warn("endpoints are not known", "network", n.Name, "err", err)
	}
	for _, e := range all {
		if n.Subnet.Prefix.Contains(e.Addr) {
			out = append(out, holder.Live{Addr: e.Addr, Owner: e.Owner})
		}
	}
	return out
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
