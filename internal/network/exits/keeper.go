package exits

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/loop"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/exitlock"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// minInterval is the minimum delay between two rounds, so that a burst of notifications causes few rounds.
	minInterval = 20 * time.Millisecond
	// minRetry is the first delay before an unfinished round is repeated. The delay grows to auditInterval.
	minRetry = 100 * time.Millisecond
	// auditInterval is how often a round runs without a notification, while a network of this node has an exit.
	auditInterval = 10 * time.Second
)

// Docker describes this node's Docker networks.
type Docker interface {
	// Members maps the names of the connected and managed Docker networks to their networks in the given cluster. It
	// must not block.
	Members(cluster string) map[string]string
	// Bridges asks dockerd for its bridges, and maps their names to the names of their networks.
	Bridges(ctx context.Context) (map[string]string, error)
}

// Config configures a Keeper.
type Config struct {
	Self      ipam.NodeID
	File      string
	Tunnel    string // the name of the WireGuard interface
	Namespace int    // the file descriptor of the host's network namespace, or -1 for the process's namespace
	Docker    Docker
	Logger    *slog.Logger
}

// Sources holds the dependencies that exist only once the node has opened the cluster's state. Only
// PublicAddresses may block.
type Sources struct {
	Cluster replica.Reader
	Peers   func() []routes.Peer
	// RoleChanged is called when the result of State.Role has changed.
	RoleChanged func()
	// PublicAddresses asks a node for the public addresses of its host. It is optional.
	PublicAddresses func(context.Context, ipam.Node) ([]netip.Addr, error)
}

// State is the result of the Keeper's last round.
type State struct {
	Plan
	Spec exitroute.Spec
	// Unseen lists the bridges whose containers have no internet access, because dockerd has not identified them.
	Unseen []string
	// Problems lists the faults of this node. The faults of single networks are in Plan.Networks.
	Problems []cause.Finding

	index uint64 // the Raft index of the state that the round has applied
}

// Keeper keeps the kernel in sync with the exits of this node's networks. Create it with New, and call Sync once before
// Docker may start containers. Then call Run, and Follow once the cluster's state is open.
type Keeper struct {
	cfg     Config
	lock    *exitlock.Lock
	loop    *loop.Loop
	sources atomic.Pointer[Sources]
	ipv6    atomic.Pointer[netip.Prefix] // the last valid argument of SetIPv6
	state   atomic.Pointer[State]        // never nil

	addressLoop *loop.Loop                    // runs auditAddresses
	reported    atomic.Pointer[exitAddresses] // the exit node's last answer to this process

	mu        sync.Mutex // serializes the rounds, and guards the fields below
	file      stateFile
	current   saved
	host      exitroute.Host  // the last observation
	listedFor map[string]bool // the occupancy of the bridges before dockerd's last answer
	unlocked  bool            // this process has made sure that the kernel has no locks
	failure   string          // the last error that was logged
	// mayHaveStrays is true until this process has looked for containers that were locked by a previous agent only.
	mayHaveStrays bool
}

// New returns a Keeper with the state that a previous agent has saved. It does not change the kernel.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, lock: exitlock.New(cfg.Namespace), file: stateFile{Path: cfg.File}}
	k.loop = loop.New(loop.Config{MinPause: minInterval, MinRetry: minRetry, MaxRetry: auditInterval})
	k.addressLoop = loop.New(loop.Config{})
	_, err := os.Stat(cfg.File)
	k.mayHaveStrays = err == nil
	if err := k.file.Load(); err != nil {
		cfg.Logger.Error("cannot read the saved exits; after a reboot, their networks use this machine's address until a leader answers", "err", err)
	}
	k.current = k.file.Content
	k.state.Store(&State{Plan: k.current.Plan})
	return k
}

// Close releases the Keeper's sockets, and leaves the kernel as it is.
func (k *Keeper) Close() { k.lock.Close() }

// Follow makes the Keeper follow the cluster's state. Until then it maintains the saved state.
func (k *Keeper) Follow(src Sources) {
	k.sources.Store(&src)
	k.Changed()
}

// Changed schedules a round. Call it when the cluster's state, the paths or the Docker networks may have changed. It
// never blocks.
func (k *Keeper) Changed() { k.loop.Wake() }

// State returns the result of the last round. It never blocks.
func (k *Keeper) State() State { return *k.state.Load() }

// IsLocal reports whether containers reach a destination without their exit.
func (k *Keeper) IsLocal(destination netip.Addr) bool { return k.State().Spec.IsLocal(destination) }

// Sync runs a round, unless the last round has applied the current plan. Call it before containers can get addresses in
// a new subnet, so that their first packets use the exit. A failure appears in State.Problems, and Run retries.
func (k *Keeper) Sync(ctx context.Context) {
	state := k.State()
	upToDate := state.Spec.Active == (len(state.Networks) > 0)
	if src := k.sources.Load(); src != nil {
		src.Cluster.Read(func(v replica.View) {
			plan := planFor(v.State, k.cfg.Self, k.cfg.Docker.Members(replica.PositionOf(v.State).Cluster), state.Plan)
			upToDate = upToDate && reflect.DeepEqual(plan, state.Plan)
		})
	}
	if !upToDate {
		k.round(ctx)
	}
}

// SetIPv6 extends the locks to the containers' addresses in the cluster's IPv6 prefix. Call it before containers get
// such addresses. The locks keep covering the previous prefix, because containers lose their addresses only later.
func (k *Keeper) SetIPv6(ctx context.Context, prefix netip.Prefix) {
	if !prefix.IsValid() {
		return
	}
	if old := k.ipv6.Swap(&prefix); (old == nil || *old != prefix) && k.State().Spec.Active {
		k.round(ctx)
	}
}

// Await blocks until a round has applied the cluster's state at index or later. It returns ctx's error if ctx ends first.
func (k *Keeper) Await(ctx context.Context, index uint64) error {
	for k.State().index < index {
		k.Changed()
		if !chans.Sleep(ctx, minInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// errUnsettled makes the loop retry. The round has already logged its failures.
var errUnsettled = errors.New("the exits are not fully applied")

// Run applies changes and repairs the locks until ctx ends. It leaves the locks in the kernel.
func (k *Keeper) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		k.addressLoop.Run(ctx, k.auditAddresses)
		return nil
	})
	watch := sync.OnceFunc(func() { g.Go(func() error { return k.lock.Watch(ctx, k.Changed) }) })
	k.loop.Run(ctx, func(ctx context.Context) (next time.Duration, err error) {
		if !k.round(ctx) {
			err = errUnsettled
		}
		if k.State().Spec.Active {
			watch()
			next = loop.NextTick(auditInterval)
		}
		return next, err
	})
	return g.Wait()
}

// withIPv6 returns the last two prefixes of the history, after it has added the current prefix.
func (k *Keeper) withIPv6(history []netip.Prefix) []netip.Prefix {
	current := k.ipv6.Load()
	if current == nil {
		return history
	}
	others := slices.DeleteFunc(slices.Clone(history), func(p netip.Prefix) bool { return p == *current })
	return append(others[max(0, len(others)-1):], *current)
}
