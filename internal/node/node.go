// Package node wires one node together: identity, store, allocators, network, routes, containerd, agent, API and
// metrics. They run in one group of goroutines, which fail together and end together.
//
// start.go has the order of the start, and changes.go says which part learns of which change. The other files adapt
// one part to another, or hold the rules that need several parts, such as a change of the attach mode.
package node

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/logs"
	"stellar.io/stellar/internal/cluster"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/linux/resolved"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/internal/observe/health"
	"stellar.io/stellar/internal/observe/metrics"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/catalog"
	"stellar.io/stellar/internal/service/clients"
	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/internal/service/settings"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// requestDir is below the data directory.
const requestDir = "requests"

// Options is what a Node is made of.
type Options struct {
	Config  config.Config
	Version api.VersionInfo
	Logger  *slog.Logger // nil discards
	Logs    *logs.Log    // what Logger's lines can be asked for; nil: nothing
	// StartDNS starts the DNS server as a process that outlives this one; nil: somebody else
	// does. DNSVersion is that of the server that it starts.
	StartDNS   func() error
	DNSVersion string
	// Listeners keeps the discovery sockets open from one Node to the next. If it is nil, the Node gets its own store.
	Listeners *health.FDStore
	// Hold keeps programs held from one Node to the next. If it is nil, Run uses its own.
	Hold *Hold
}

// Node is one node's process. Make it with New, run it with Run.
type Node struct {
	*membership.Self
	backends
	local *cluster.Local
	opts  Options
	log   *slog.Logger
	id    membership.Identity

	reg    *prometheus.Registry
	meters *metrics.Meters
	server *server.Server
	docker *dockernet.Keeper
	exits  *exits.Keeper
	router atomic.Pointer[health.Router]
	mode   atomic.Pointer[modeNote] // why the node is not in the mode that it is to have; nil: it is

	refusal atomic.Pointer[kernelRefusal] // nil unless the kernel refuses the host's network

	catalog *catalog.Keeper
	// pinned receives the pins of the catalog. Closed parts ignore them.
	pinned    atomic.Pointer[parts]
	monitored atomic.Pointer[monitor.Snapshot] // see peers
	joins     joinClock

	mu    sync.Mutex // guards what follows
	parts *parts     // nil before the node holds its subnet
	phase string     // what is waited for, for status
}

// parts is what exists once the node belongs to a cluster: what the services share, and the node's own.
type parts struct {
	service.Parts
	log      *slog.Logger
	stated   ipam.Mode // as the cluster says, if that differs from Subnet.Mode; else zero
	monitor  *monitorLink
	resolved *resolved.Registrar // nil: switched off
	clients  *clients.Backend
	catalog  *catalog.Keeper
	services *inventory.Watcher
	records  *settings.RecordPinner
	joins    *joinClock

	relays *feeder.RelayKeeper

	wants       atomic.Pointer[routes.Wants]   // by the last advancePaths
	routesReady atomic.Pointer[routes.Manager] // for the store's own goroutine
	names       atomic.Pointer[feeder.Feeder]  // likewise; nil: switched off
	offers      atomic.Pointer[feeder.Announcer]
}

// New reads or makes the identity in the data directory, which the caller has
// locked, and returns a node that has not started.
func New(opts Options) (*Node, error) {
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	if opts.Logs == nil {
		opts.Logs = logs.New(slog.LevelInfo)
	}
	if opts.Listeners == nil {
		opts.Listeners = health.NewFDStore()
	}
	dir := opts.Config.DataDir
	if err := atomicfile.Sweep(filepath.Join(dir, requestDir)); err != nil {
		return nil, err
	}
	n := &Node{opts: opts, log: opts.Logger}
	n.reg = metrics.Process(opts.Version, opts.Logs.Counts, n)
	n.meters = metrics.New(n.reg)
	var err error
	if n.local, err = cluster.Load(n.selfOptions(), newMachine(opts.Config, n.log)); err != nil {
		return nil, err
	}
	n.Self, n.id = n.local.Self, n.local.Identity()
	n.opts.Config.MetricsListen = n.ResolveMetrics() // see followMetricsAddress
	n.docker = n.newDockerKeeper()
	n.exits = n.newExitKeeper()
	n.catalog = n.newCatalog()
	n.backends = n.newBackends()
	n.server = server.New(n, n.log)
	return n, nil
}

// Run serves until ctx ends or a part fails, and returns when all parts have
// ended. Nothing is taken from the kernel: containers keep their networks. After
// membership.ErrRestart it is to be made anew, and run.
func (n *Node) Run(ctx context.Context) error {
	if n.opts.Hold == nil {
		n.opts.Hold = new(Hold)
		defer n.opts.Hold.Close()
	}
	defer n.opts.Hold.handOver()
	process := ctx
	g, ctx := errgroup.WithContext(ctx)
	n.setPhase("starting")
	defer n.exits.Close()
	n.exits.Sync(ctx) // Docker starts its containers once the agent is ready, which may be before the node has its subnet.
	if err := n.serve(ctx, g); err != nil {
		return err
	}
	g.Go(func() error {
		err := n.Notify(ctx, n.Initialized)
		restartsInProcess := errors.Is(context.Cause(ctx), membership.ErrRestart) && process.Err() == nil
		if restartsInProcess {
			return err
		}
		if err := health.NotifyStopping(); err != nil {
			n.log.Debug("cannot tell systemd that the agent is stopping", "err", err)
		}
		return err
	})
	g.Go(func() error { return n.docker.Run(ctx) })
	g.Go(func() error { return n.exits.Run(ctx) })
	g.Go(func() error { return n.catalog.Run(ctx, chans.Closed(n.Initialized)) })
	g.Go(func() error {
		if !chans.Wait(ctx, n.Restart) {
			return nil
		}
		return membership.ErrRestart
	})
	g.Go(func() error {
		// The host is set up only once the node has a cluster and a subnet, which may be never.
		if err := netsetup.DiscardSavedTables(-1); err != nil && !errors.Is(err, fs.ErrPermission) {
			n.log.Warn("cannot discard stale nftables tables from a saved ruleset", "err", err)
		}
		n.discardSavedExit()
		if err := n.awaitCluster(ctx); err != nil {
			return err
		}
		return n.start(ctx, g)
	})
	err := g.Wait()
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// current returns the parts; nil before the node holds its subnet.
func (n *Node) current() *parts {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.parts
}

func (n *Node) currentPhase() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.phase
}

func (n *Node) setPhase(s string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.phase = s
}
