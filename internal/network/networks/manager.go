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

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/loop"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/network/projects"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore/holder"
)

// Cluster gives access to this node's replica of the cluster state.
type Cluster interface {
	View(func(*ipam.State))
	replica.Reader
	// Barred returns the reason why this node is blocked from new allocations, or nil if it is not blocked.
	Barred() error
	Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error
}

// Kernel applies network isolation, ingress rules and IPv6 settings to the host.
type Kernel interface {
	SetNetworks(ctx context.Context, specs []netsetup.NetworkSpec, grants []netsetup.Grant) error
	InvalidNetworks(specs []netsetup.NetworkSpec) map[string]error
	NetworkFault(prefix netip.Prefix) error
	SetIngress(ctx context.Context, in netsetup.Ingress) error
	SetIPv6(ctx context.Context, prefix netip.Prefix) error
	List(ctx context.Context) ([]netsetup.Endpoint, error)
}

// Config configures a Manager.
type Config struct {
	Node    ipam.NodeID
	File    string // stores the plan, so that the node can start without a leader
	Cluster Cluster
	Kernel  Kernel
	Logger  *slog.Logger
	// Allocator configures all allocators; the manager sets Node, Subnet and Logger.
	Allocator holder.Config
	// Phase receives progress messages while Start is waiting.
	Phase func(string)
	// HostRanges, if set, lists the address ranges that the host uses outside Stellar.
	HostRanges func() ([]HostRange, error)
	// Docker manages the node's Docker networks. DockerBridges lists their bridges; see netsetup.Network.DockerBridges.
	// Both fields may be nil on a node without Docker.
	Docker        *dockernet.Keeper
	DockerBridges func() map[string]string
}

const (
	// minRetry and maxRetry bound the backoff after a failed reconciliation.
	minRetry, maxRetry = 200 * time.Millisecond, 10 * time.Second
	// drainInterval is how often a removed network is inspected, until it is empty.
	drainInterval = 500 * time.Millisecond
	// catchUpInterval is the reconciliation interval until the replica has caught up.
	catchUpInterval = time.Second
)

// Manager applies the cluster's network configuration to this node. Create it with New, call Start before attaching any
// container, and then call Run.
type Manager struct {
	cfg      Config
	list     atomic.Pointer[[]*allocator] // see allocators
	running  chan struct{}                // closed by Run
	loop     *loop.Loop
	logged   string               // the error that was logged last
	plan     atomic.Pointer[Plan] // the most recently applied plan
	changed  atomic.Pointer[func()]
	full     atomic.Pointer[map[string]error] // by network, why this node gets no subnet; see claim
	settled  bool                             // The kernel has the complete current plan.
	ipv6     *netip.Prefix                    // the prefix last passed to the kernel; nil before the first call
	overlaps overlapTracker
	projects *projects.Keeper
	// unpublished wakes keepClaiming when this node's record of projects may need to be updated or published.
	unpublished chan struct{}

	saving sync.Mutex // guards the file and, after Start, the saved field; acquired before mu
	saved  saved      // the content of the file

	mu         sync.Mutex // guards the fields below
	departures departures
	inForce    uint64           // the index of the last applied plan, ignoring failed networks
	problem    error            // why a later plan could not be applied
	failed     map[string]error // the error of each failed network, by name; replaced, never modified
	moved      chan struct{}    // closed when inForce, problem or failed has changed
}

// New returns a Manager with the saved plan loaded.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, moved: make(chan struct{}), running: make(chan struct{}), unpublished: make(chan struct{}, 1)}
	m.loop = loop.New(loop.Config{MinRetry: minRetry, MaxRetry: maxRetry})
	m.overlaps = overlapTracker{cfg: cfg, started: time.Now(), seen: map[netip.Prefix]bool{}}
	m.load()
	m.projects = m.newProjectKeeper()
	return m
}

// Start opens an allocator for each network, and adopts the endpoints that are already attached. The argument "first"
// describes the default network, including this node's subnet and mode.
//
// Start returns an error only if it cannot open the default network. If another network fails, Manager.Run retries it
// later.
func (m *Manager) Start(ctx context.Context, first Network, endpoints []netsetup.Endpoint) error {
	// Endpoints that match no network go to the default network's allocator, which reports them as conflicts.
	latest := m.latest()
	leaving := m.saved.formerNetworks(latest, first)
	named := append(latest.named(), leaving...)
	rest := slices.DeleteFunc(slices.Clone(endpoints), func(e netsetup.Endpoint) bool {
		return slices.ContainsFunc(named, func(n Network) bool { return n.Subnet.Prefix.Contains(e.Addr) })
	})
	if err := m.open(ctx, first, rest); err != nil {
		return err
	}
	for _, n := range leaving { // Open removed networks first, so that no new network adopts their addresses.
		if err := m.open(ctx, n, n.filter(endpoints)); err != nil {
			m.cfg.Logger.Warn("cannot load the addresses of a removed network", "network", n.Name, "err", err)
		}
	}
	_, _ = m.round(ctx) // The round logs a failure, and Run retries.
	// Restore the connections before the agent attaches a container, and before it creates a managed Docker network.
	if err := m.restoreConnections(m.Projects(), m.latest()); err != nil {
		m.cfg.Logger.Warn("cannot restore the connections of Docker's networks, will retry", "err", err)
	}
	return nil
}

// OnChange registers a callback for changes to the networks that containers can use.
func (m *Manager) OnChange(fn func()) { m.changed.Store(&fn) }

func (m *Manager) notifyAgent() {
	if fn := m.changed.Load(); fn != nil {
		(*fn)()
	}
}

// Changed schedules a reconciliation with the replicated state. It never blocks.
func (m *Manager) Changed() { m.loop.Wake() }

// Run keeps this node in sync with the cluster's network configuration until ctx ends. It then closes the allocators.
func (m *Manager) Run(ctx context.Context) error {
	close(m.running)
	var tasks sync.WaitGroup
	tasks.Go(func() { m.keepClaiming(ctx) })
	m.DockerChanged()
	m.loop.Run(ctx, m.round)
	tasks.Wait()
	return m.Close()
}

// round is a loop.Round that applies the latest plan.
func (m *Manager) round(ctx context.Context) (next time.Duration, err error) {
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	plan, caughtUp := m.read()
	err = m.follow(ctx, plan, caughtUp)
	switch text := fmt.Sprint(err); {
	case err == nil:
		m.logged = ""
	case text != m.logged && ctx.Err() == nil:
		m.logged = text
		m.cfg.Logger.Warn("cannot apply the cluster's networks, will retry", "err", err)
	}
	switch {
	case len(m.retired()) > 0: // A backoff must not delay the end of a removed network.
		return drainInterval, nil
	case err != nil:
		return 0, err
	case !caughtUp: // Poll, because Ingress.Partial must be cleared even if catching up causes no notification.
		return catchUpInterval, nil
	case len(m.Unavailable()) > 0: // The host may stop using the overlapping range.
		return maxRetry, nil
	}
	return 0, nil
}

// latest returns the plan from the replicated state, or the applied plan if that is newer.
func (m *Manager) latest() Plan {
	p, _ := m.read()
	return p
}

// read returns the latest plan, and whether the replica has caught up with the leader.
func (m *Manager) read() (p Plan, caughtUp bool) {
	p = *m.plan.Load()
	m.cfg.Cluster.Read(func(v replica.View) {
		if caughtUp = v.CaughtUp; v.Overrules(replica.Position{Generation: p.Generation, Index: p.Index}) {
			p = PlanOf(v.State, m.cfg.Node).keepHeld(v.State, p, m.cfg.Node)
		}
	})
	return m.withOwnDockerNetworks(p), caughtUp
}

// follow applies a plan in three steps: it stops allocating in lost subnets, updates the isolation rules, and opens new
// subnets. A network that fails assigns no addresses, but does not affect other networks. caughtUp says whether the plan
// comes from an up-to-date replica.
func (m *Manager) follow(ctx context.Context, p Plan, caughtUp bool) error {
	m.retireLost(p)
	closeErr := m.closeEmpty(ctx) // Do this first, because a new network may reuse the addresses.
	before := *m.plan.Load()
	p = m.overlaps.mark(p, before)
	unavailable := p.overlaps()
	specs, _ := m.specs(p)
	failed := map[string]error{}
	maps.Copy(failed, m.cfg.Kernel.InvalidNetworks(specs))
	maps.Copy(failed, unavailable)
	usable := p.without(failed)
	err := m.setIngress(ctx, usable)
	if !m.settled || !p.same(before) {
		specs, grants := m.specs(usable)
		err = errors.Join(err, m.cfg.Kernel.SetNetworks(ctx, specs, grants))
	}
	saveErr := m.save(p)
	err = errors.Join(err, saveErr)
	maps.Copy(failed, m.openAll(ctx, usable, saveErr))
	m.plan.Store(&p)
	if !slices.Equal(p.Networks, before.Networks) {
		m.DockerChanged()
	}
	if !slices.Equal(p.Placements, before.Placements) {
		chans.Notify(m.unpublished) // Another node may have joined one of this node's projects.
	}
	m.setIPv6(ctx, p.IPv6, caughtUp)
	if saveErr == nil {
		m.dropFinishedDepartures(p)
	}

	m.mu.Lock()
	otherFailures := !maps.EqualFunc(m.failed, failed, func(_, _ error) bool { return true })
	m.problem, m.failed = err, failed
	if err == nil {
		m.inForce = p.Index
	}
	close(m.moved)
	m.moved = make(chan struct{})
	m.mu.Unlock()
	m.settled = err == nil && len(failed) == len(unavailable)
	if otherFailures || !before.sameForAgent(p) {
		m.notifyAgent()
	}
	return errors.Join(m.Failure(), closeErr)
}

// retireLost retires each named network's allocator if its subnet no longer belongs to this node.
func (m *Manager) retireLost(p Plan) {
	byID := make(map[uint32]ipam.Subnet, len(p.Networks))
	for _, n := range p.Networks {
		byID[n.ID] = n.Subnet
	}
	for _, a := range m.allocators()[1:] {
		now, exists := byID[a.network.ID]
		switch was := a.network.Subnet; {
		case !exists || now.SubnetKey != was.SubnetKey:
			a.Retire(errNotOurs)
			a.retired.Store(true)
			a.gone.Store(!exists || a.network.Project.Name != "") // A project's subnet may go to the next node that joins.
		case now.Epoch != was.Epoch || a.retired.Load(): // The subnet was assigned to this node again.
			m.close(a)
		}
	}
}

// retired returns the allocators that no longer assign addresses.
func (m *Manager) retired() []*allocator {
	return slices.DeleteFunc(slices.Clone(m.allocators()), func(a *allocator) bool { return !a.retired.Load() })
}

// specs returns the kernel configuration for the plan. It departs from the plan in two cases, because of existing
// containers:
//   - The cluster has taken a subnet away from this node, but local containers still use it. The kernel keeps the
//     subnet, so that they keep working.
//   - A new network reuses the prefix of a removed network that still has containers. The new network gets no local
//     subnet yet, because the kernel would treat the old containers as its members.
func (m *Manager) specs(p Plan) ([]netsetup.NetworkSpec, []netsetup.Grant) {
	former := map[string]netip.Prefix{}
	for _, a := range slices.Backward(m.allocators()) {
		if !a.gone.Load() {
			former[a.network.Name] = a.network.Subnet.Prefix
		}
	}
	specs, grants := p.specs()
	for i, r := range specs {
		if subnet := former[r.Name]; !p.network(r.Name).Subnet.Prefix.IsValid() && r.Prefix.Contains(subnet.Addr()) {
			specs[i].Subnet = subnet
		}
		if m.leftoversIn(r.Prefix) != nil {
			specs[i].Subnet = netip.Prefix{}
		}
	}
	return specs, grants
}

// leftoversIn returns the allocator of a removed network that still has endpoints within prefix, or nil.
func (m *Manager) leftoversIn(prefix netip.Prefix) *allocator {
	for _, a := range m.allocators() {
		if a.gone.Load() && a.network.Subnet.Prefix.Overlaps(prefix) {
			return a
		}
	}
	return nil
}

// errOccupied returns an error saying that this retired allocator's addresses are still in use. The error explains why
// a new network cannot use them yet.
func (a *allocator) errOccupied() error {
	return fmt.Errorf("containers of the former network %s still have addresses in %s", a.network.Name, a.network.Subnet.Prefix)
}

// openAll opens an allocator for each new subnet in the plan. It returns an error for each unusable network, keyed by
// network name.
//
// saveErr is the error from saving the plan. If it is not nil, no allocator is opened, because the node would forget
// the new subnets after a restart.
func (m *Manager) openAll(ctx context.Context, p Plan, saveErr error) map[string]error {
	failed := map[string]error{}
	open := m.allocators()
	ids := make(map[ipam.SubnetKey]uint32, len(open))
	for _, a := range open {
		ids[a.network.Subnet.SubnetKey] = a.network.ID
	}
	endpoints := sync.OnceValue(func() []netsetup.Endpoint {
		all, err := m.cfg.Kernel.List(ctx)
		if err != nil {
			m.cfg.Logger.Warn("cannot list endpoints", "err", err)
		}
		return all
	})
	for _, n := range p.named() {
		var err error
		for _, prefix := range n.Prefixes() {
			if err = m.cfg.Kernel.NetworkFault(prefix); err != nil {
				break
			}
			if a := m.leftoversIn(prefix); a != nil && prefix.Overlaps(n.Subnet.Prefix) {
				err = a.errOccupied()
				break
			}
		}
		if err == nil && n.Subnet.Prefix.IsValid() && ids[n.Subnet.SubnetKey] != n.ID {
			switch i := slices.IndexFunc(open, func(a *allocator) bool { return a.network.Subnet.Prefix.Overlaps(n.Subnet.Prefix) }); {
			case i >= 0:
				err = open[i].errOccupied()
			case saveErr != nil:
				err = saveErr
			default:
				err = m.open(ctx, n, n.filter(endpoints()))
			}
		}
		if err != nil {
			failed[n.Name] = err
		}
	}
	return failed
}

// closeEmpty closes the retired allocators whose last address was released.
func (m *Manager) closeEmpty(ctx context.Context) error {
	var errs []error
	closed := false
	for _, a := range m.retired() {
		m.settled = false // The subnet must be removed from the kernel.
		if len(a.All()) > 0 {
			continue
		}
		m.close(a)
		closed = true
		errs = append(errs, m.Default().Forget(ctx, a.network.Subnet.SubnetKey))
	}
	if closed {
		errs = append(errs, m.save(*m.plan.Load()))
	}
	return errors.Join(errs...)
}
