package forwards

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/loop"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// File is the name of the Keeper's state file in the data directory. The file exists only while the cluster has
// forwarded ports.
const File = "forwards.json"

const (
	// minInterval is the minimum delay between reconciliation rounds, so that a burst of changes is handled in a few
	// rounds.
	minInterval = 20 * time.Millisecond
	// retryInterval is the delay before a failed or incomplete reconciliation is retried.
	retryInterval = 500 * time.Millisecond
	// auditInterval is how often a round runs without a change notification, as long as forwarded ports exist. An audit
	// sends nothing to other nodes. It repairs a lost notification, and finds a container's changed default route.
	auditInterval = 10 * time.Second
)

// errUnsettled makes the loop retry a round whose result is failed or provisional.
var errUnsettled = errors.New("the forwarded ports are not settled")

// Sources holds the dependencies of a Keeper. Only the functions that take a context may block.
type Sources struct {
	Cluster replica.Reader
	Own     *feeder.Announcer
	Zone    *feeder.Feeder // nil if DNS is disabled
	Net     *netsetup.Network
	Peers   func() []routes.Peer
	Monitor func() monitor.Snapshot
	// Endpoints returns this node's attached endpoints.
	Endpoints func() []directory.Endpoint
	// Exit returns this node's part in the networks' exits. Call Changed when the result changes.
	Exit func() portforward.Exit
	// VoidsPin reports whether this node has removed an external service since a port was pinned to it.
	VoidsPin func(service string, pinned ipam.Revision) bool
	// Propose commits a command to the replicated state.
	Propose func(context.Context, ipam.Command, ...ipam.Command) error
	Reports FetchReports
	// Tunnel connects the Keeper to WireGuard's list of allowed source addresses; see func Outside.
	//   - Changed signals that the list may need an update.
	//   - AdmitsOutside reports whether the list currently includes addresses outside the cluster.
	Tunnel interface {
		Changed()
		AdmitsOutside() bool
	}
}

// FetchReports asks another node what it knows about this listener's ports.
type FetchReports func(context.Context, ipam.NodeID) (map[ipam.ListenPort]Report, error)

// Keeper keeps the kernel's configuration in sync with the cluster's forwarded ports. Create it with New, apply the
// Spec that Resumed returns, and then call Run.
type Keeper struct {
	self      ipam.NodeID
	boot      string
	log       *slog.Logger
	rounds    *loop.Loop
	pinRounds *loop.Loop              // runs syncPins
	sources   atomic.Pointer[Sources] // nil until Run starts
	active    atomic.Bool             // the cluster has forwarded ports
	mustPlan  atomic.Bool             // Changed has been called since the last round began

	// Only the rounds access these fields.
	file    atomicfile.StateFile[saved]
	failure string // the last error that was logged
	// uninvolvedUntil is the time of the next audit if the last round has settled and no port involves this node.
	uninvolvedUntil time.Time

	mu      sync.Mutex // guards the fields below
	state   saved
	routes  []Route
	done    chan struct{} // closed when the next round ends
	updates []pinUpdate   // the result of the last round for syncPins
}

// New returns the Keeper for node self, and loads the state that a previous agent process saved in file.
func New(self ipam.NodeID, file, boot string, log *slog.Logger) *Keeper {
	k := &Keeper{
		self: self, boot: boot, log: log, done: make(chan struct{}),
		rounds:    loop.New(loop.Config{MinPause: minInterval, MinRetry: retryInterval, MaxRetry: retryInterval}),
		pinRounds: loop.New(loop.Config{MinRetry: pinRetryInterval, MaxRetry: pinRetryInterval}),
	}
	stored, err := load(file, self)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the saved forwarded ports; they return when a leader answers", "err", err)
	}
	k.file, k.state = atomicfile.StateFile[saved]{Path: file, Content: stored, Exists: err == nil}, stored
	if k.state.Boot != boot {
		k.state.Spec = portforward.Spec{}
	}
	return k
}

// Resumed returns the Spec that the previous agent process left in the kernel. Starting with this Spec lets the agent
// restart without dropping packets. exit is the current result of Sources.Exit.
func (k *Keeper) Resumed(tunnelAdmitsOutside bool, exit portforward.Exit) portforward.Spec {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.state.Spec.Exit = exit
	k.state.Spec.GuardTunnel = tunnelAdmitsOutside && !k.state.Spec.TunnelListener().IsValid()
	return k.state.Spec
}

// Changed schedules a reconciliation round. Call it when the nodes, networks or forwarded ports may have changed. It
// never blocks.
func (k *Keeper) Changed() {
	k.mustPlan.Store(true)
	k.rounds.Wake()
}

// TargetsChanged schedules a reconciliation round after containers or their machines have changed. It does nothing if
// the cluster has no forwarded ports.
func (k *Keeper) TargetsChanged() {
	if k.active.Load() {
		k.rounds.Wake()
	}
}

// Routes returns a Route for each forwarded port that involves this node, either as the listening node or as a
// container's host. It also returns the Directory from which the routes were computed. On a node that no port involves, the
// Directory's Hosts may be as old as auditInterval; call Await first if they matter.
func (k *Keeper) Routes() ([]Route, Directory) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.routes, k.state.Directory
}

// Await blocks until a round has processed the cluster state at index or later. It returns ctx's error if ctx ends
// first.
func (k *Keeper) Await(ctx context.Context, index uint64) error {
	for {
		k.mu.Lock()
		reached, done := k.state.Position.Index >= index, k.done
		k.mu.Unlock()
		if reached {
			return nil
		}
		k.Changed()
		if !chans.Wait(ctx, done) {
			return ctx.Err()
		}
	}
}

// Run reconciles the forwarded ports until ctx ends. It leaves the kernel's configuration in place when it returns.
func (k *Keeper) Run(ctx context.Context, src Sources) error {
	k.sources.Store(&src)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() {
		k.pinRounds.Run(ctx, func(ctx context.Context) (time.Duration, error) { return k.syncPins(ctx, src) })
	})
	k.rounds.Run(ctx, func(ctx context.Context) (time.Duration, error) { return k.round(ctx, src) })
	return nil
}

// round is a loop.Round. A node that no port involves skips the reconciliation between two audits, because collecting the
// cluster's containers for each of their changes would cost every node processor time.
func (k *Keeper) round(ctx context.Context, src Sources) (next time.Duration, err error) {
	mustPlan, untilAudit := k.mustPlan.Swap(false), time.Until(k.uninvolvedUntil)
	if !mustPlan && untilAudit > 0 && !k.runsTarget(src) {
		return untilAudit, nil
	}
	k.uninvolvedUntil = time.Time{}
	if !k.reconcile(ctx, src) {
		return 0, errUnsettled
	}
	if !k.active.Load() {
		return 0, nil
	}
	next = loop.NextTick(auditInterval)
	if _, d := k.Routes(); !d.involves(k.self) {
		k.uninvolvedUntil = time.Now().Add(next)
	}
	return next, nil
}

// runsTarget reports whether one of this node's containers has the name of a port's target.
func (k *Keeper) runsTarget(src Sources) bool {
	_, d := k.Routes()
	for _, h := range src.Own.Report().Hosts {
		if d.hasTargetName(h) {
			return true
		}
	}
	return false
}

// reconcile computes this node's Spec, applies it to the kernel, and saves it. It returns false if a retry is needed.
func (k *Keeper) reconcile(ctx context.Context, src Sources) (settled bool) {
	k.mu.Lock()
	last, all, updates := k.state, k.routes, k.updates
	k.mu.Unlock()
	next, complete, exit := last, false, src.Exit()
	deliveries := newDeliveries(src, last.Spec)
	if src.Own.Observed() {
		next, complete = k.observe(src, last)
		planner := Planner{Directory: next.Directory, Self: k.self, Peers: src.Peers(), Monitor: src.Monitor, Delivery: deliveries.to, Endpoints: deliveries.endpoints, Last: last.Spec}
		next.Spec, all = planner.Plan()
		updates = planner.pinUpdates(all)
	} else if exit.Equal(last.Spec.Exit) { // The ports must wait for containerd, but the exits must not.
		return false
	}
	next.Spec.Exit = exit
	// Forwarded packets keep the client's source address, so WireGuard must accept external addresses. For safety, an
	// nftables filter must limit these packets to the forwarded ports the whole time:
	//   - When forwarding starts, the filter is installed first; see func Outside.
	//   - When forwarding stops, the filter is removed last. GuardTunnel keeps the filter until WireGuard is updated.
	mayAdmitOutside := func() bool { return last.Spec.TunnelListener().IsValid() || src.Tunnel.AdmitsOutside() }
	next.Spec.GuardTunnel = !next.Spec.TunnelListener().IsValid() && mayAdmitOutside()
	err := errors.Join(src.Net.SetPortForwards(ctx, next.Spec), k.file.Save(next))
	if next.Spec.TunnelListener() != last.Spec.TunnelListener() || next.Spec.TunnelListener().IsValid() != src.Tunnel.AdmitsOutside() {
		src.Tunnel.Changed()
	}
	k.logFailure(ctx, err)
	k.mu.Lock()
	defer k.mu.Unlock()
	if !slices.Equal(updates, k.updates) {
		k.pinRounds.Wake()
	}
	k.state, k.routes, k.updates = next, all, updates
	close(k.done)
	k.done = make(chan struct{})
	knowsAll := complete && !deliveries.incomplete
	return err == nil && knowsAll && !next.Spec.GuardTunnel
}

// observe collects the current forwarded ports and their containers.
//
// The argument last is the previous result. After a restart, for example, last can be newer than this node's copy of
// the cluster state. In that case, observe reuses the previous ports and returns false.
func (k *Keeper) observe(src Sources, last saved) (next saved, complete bool) {
	next = saved{Position: last.Position, Directory: last.Directory, Boot: k.boot}
	src.Cluster.Read(func(v replica.View) {
		complete = v.Overrules(last.Position)
		if !complete {
			return
		}
		next.Position, next.Directory = replica.PositionOf(v.State), Directory{}
		if len(v.PortForwards()) > 0 {
			next.Directory = DirectoryOf(v)
			next.Directory.inherit(last.Directory)
		}
	})
	k.active.Store(len(next.Directory.Ports) > 0)
	if !k.active.Load() {
		return next, complete
	}
	others, fromZone := []zone.Host(nil), false
	if src.Zone != nil {
		others, fromZone = src.Zone.Hosts()
	}
	if !fromZone && complete {
		src.Cluster.Read(func(v replica.View) { others = feeder.HostsOf(v.State) })
	} else if !fromZone {
		others = slices.Clone(last.Directory.Hosts)
	}
	// TargetsChanged does nothing while k.active is false. So read the local containers only after setting k.active, or
	// a change between the two steps would be missed.
	own := src.Own.Report()
	for _, h := range last.Directory.Hosts {
		if h.Node == k.self && own.Hosts[h.Addr].Owner == h.Owner && src.Own.Unread(h.Addr) {
			own.Hosts[h.Addr] = h
		}
	}
	others = slices.DeleteFunc(others, func(h zone.Host) bool { return h.Node == k.self })
	next.Directory.SetHosts(slices.AppendSeq(others, maps.Values(own.Hosts)))
	// This comes after the hosts are read, so that a round that sees a new service also sees the removal of its namesake.
	next.Directory.voidPins(k.self, src.VoidsPin, last.Directory)
	return next, complete
}

func (k *Keeper) logFailure(ctx context.Context, err error) {
	if err == nil {
		k.failure = ""
	} else if err.Error() != k.failure && ctx.Err() == nil {
		k.failure = err.Error()
		k.log.Warn("cannot apply the forwarded ports, will retry", "err", err)
	}
}

// Outside returns what WireGuard must allow so that external clients can reach this node's containers:
//   - listener: the address of the peer that forwards the clients' packets.
//   - sources: the source prefixes to accept from that peer.
//
// Pass the state that is already applied to the kernel. The results are meant for reach.Config.Outside.
func Outside(state netsetup.PortForwardState) (listener netip.Addr, sources []netip.Prefix) {
	listener = state.Spec.TunnelListener()
	switch {
	case state.Spec.Exit.Gateway.IsValid():
		sources = portforward.ExitSources(state.Host)
	case listener.IsValid():
		sources = state.Host.OutsideSources()
	}
	return listener, noderules.Outermost(append(sources, state.Spec.ListenerSources()...))
}
