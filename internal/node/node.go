// Package node wires one node together: identity, store, holder, network,
// routes, containerd, agent, API and metrics, in one group of goroutines that
// start in order, fail together and end together. It holds no logic of its own
// beyond that order.
package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/logs"
	"stellar.io/stellar/internal/base/pendingdel"
	"stellar.io/stellar/internal/cluster"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/resolved"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/observe/health"
	"stellar.io/stellar/internal/observe/metrics"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/catalog"
	"stellar.io/stellar/internal/service/clients"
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

// start brings the parts up in their order: what the replicated state says of
// this node, what the kernel has, what the journal says; then everybody works.
func (n *Node) start(ctx context.Context, g *errgroup.Group) error {
	if n.IsRouter() {
		return n.startRouter(ctx, g)
	}
	n.cleanFormerCluster(ctx)
	n.setPhase("opening the store")
	p := &parts{Parts: service.Parts{DNS: n.opts.Config.DNS.Enabled, Exits: n.exits}, log: n.log, clients: n.clientBackend, catalog: n.catalog, joins: &n.joins}
	p.Docker, p.DockerConnections = dockerstate.NewAPI(n.opts.Config.Docker.Address), n.docker.Connections
	p.Forwards = forwards.New(n.id.ID, filepath.Join(n.opts.Config.DataDir, forwards.File), membership.BootID(), n.log)
	var err error
	if p.Member, err = n.local.Open(ctx, p.applied); err != nil {
		return err
	}
	p.followExits()
	p.Serve(ctx, g, n.server.Relay(), n.serveHosts, n.catalog.ServeReports)
	n.reg.MustRegister(metrics.Raft(p.Store, p.Tolerates))
	n.setPhase("waiting for the cluster to confirm this node's subnet")
	h, later, err := p.AwaitSubnet(ctx)
	if err != nil {
		return err
	}
	p.Network, p.Subnet = h.Network, h.Subnet
	if p.Containerd, err = n.containerd(); err != nil {
		return err
	}
	n.setPhase("setting up the host's network")
	if err := n.prepareKernel(ctx, p); err != nil {
		return n.awaitKernel(ctx, p, err)
	}
	if err := n.settleMode(ctx, p, later); err != nil {
		return n.awaitKernel(ctx, p, err)
	}
	p.Hold = n.opts.Hold.open(n.opts.Config, n.log)
	offers := n.newAnnouncer(p)
	p.DockerHealth = dockerstate.NewHealthWatcher(n.opts.Config.Docker.Address, offers.Changed)
	p.offers.Store(offers)
	p.LocalNames, p.DNSNotice = offers.Local, offers.Notice
	p.relays = feeder.NewRelayKeeper(control.SocketOf(n.opts.Config.SocketPath()), n.log)
	p.relays.AllowSlowServer(n.opts.Config.Hold.Deadline.Duration) // A container may wait that long for its names.
	p.names.Store(n.newNames(p))
	n.startHostNames(ctx, g, p)
	p.Agent = agent.New(agent.Config{
		NodeName: n.id.Name, Containers: p.Containerd, Leases: p.Leases(p.Networks, p.Net.Forget), Networks: agentNetworks{p.Networks, n.docker}, Network: agent.Kernel(p.Net),
		Logger: n.log, Metrics: agent.NewMetrics(n.reg), Dir: filepath.Join(n.opts.Config.DataDir, requestDir), Boot: membership.BootID(),
		Hold:             holdOf(p.Hold),
		NameFiles:        n.nameFiles(ctx, g, p),
		Node:             n.id.ID,
		PendingDels:      pendingdel.Beside(n.opts.Config.SocketPath()),
		ClientCNI:        events.CtrCNI,
		Barred:           p.Removed,
		Exits:            p.Exits,
		OnChange:         func(change agent.Change) { n.agentChanged(p, change) },
		Retention:        retention{p},
		IgnoreNamespaces: n.opts.Config.Containerd.IgnoreNamespaces,
	})
	p.External = n.newExternal(p)
	if f := p.names.Load(); f != nil {
		g.Go(func() error { return f.Run(ctx) })
		g.Go(func() error { return p.relays.Run(ctx) })
		g.Go(func() error { return n.watchOwnDNS(ctx, p) })
	}
	p.monitor = n.newMonitorLink()
	n.advancePaths(p)
	p.Routes = routes.New(routes.Config{
		Namespace: -1, Logger: n.log, OnRound: n.meters.Routed,
		BeforeRound: func() { n.advancePaths(p) }, Wants: func() routes.Wants { return *p.wants.Load() },
		OnRepair: func(r routes.Route) {
			n.meters.Repaired("route")
			p.Agent.Record("repair", r.Destination.String(), "route restored")
		},
	})
	p.View(func(s *ipam.State) { n.joins.index.Store(s.Index()) })
	p.routesReady.Store(p.Routes)
	n.reg.MustRegister(p.Agent, metrics.Leases(p.Networks, p.Agent, p.Member), metrics.Host(p.Routes, p.Containerd, p.Hold), metrics.Peers(n.peers), metrics.FastPath(p.Net))
	n.mu.Lock()
	n.parts = p
	n.mu.Unlock()
	n.setPhase("waiting for containerd")
	n.log.Info("node is up", "node", n.id.Name, "id", n.id.ID.Short(), "subnet", p.Subnet.Prefix)
	failpoint.Hit(failpoint.NodeUp)
	if later {
		g.Go(func() error { return p.ConfirmSubnet(ctx) })
	}
	g.Go(func() error { return n.awaitMode(ctx, p) })
	p.Watcher.ReclaimAlso(p.Networks.Unclaimed)
	g.Go(func() error { return p.Watcher.Watch(ctx) })
	g.Go(func() error { return p.WatchRaft(ctx, p.Agent.Record) })
	p.Networks.OnChange(func() {
		p.Agent.NetworksChanged()
		p.External.Changed()
		n.ContainersChanged()
		p.Routes.Changed() // a network may have become available, or unavailable
	})
	n.docker.OnConnectionsChange(func() {
		p.Exits.Changed()
		p.Networks.DockerUseChanged()
		p.Agent.DockerChanged()
		n.ContainersChanged()
		offers.Changed()
	})
	g.Go(func() error { return p.Networks.Run(ctx) })
	g.Go(func() error { return p.Net.Run(ctx) })
	g.Go(func() error { return p.Routes.Run(ctx) })
	g.Go(func() error { return p.runWays(ctx) })
	g.Go(func() error { return n.runMonitor(ctx, p) })
	g.Go(func() error { return p.clients.Run(ctx) })
	g.Go(func() error { return n.runForwards(ctx, p) })
	g.Go(func() error { return n.connectCatalog(ctx, p) })
	n.runHold(ctx, g, p)
	g.Go(func() error { return p.Agent.Run(ctx) })
	g.Go(func() error { return p.External.Run(ctx) })
	g.Go(func() error { return offers.Run(ctx) })
	g.Go(func() error { return p.DockerHealth.Run(ctx) })
	g.Go(func() error { return n.SweepLoans(ctx, p.Agent) })
	onHint := func(key events.Key) { n.containerHinted(p, key) }
	g.Go(func() error { return p.Containerd.Run(ctx, containerdSink{p.Agent, p.Hold, onHint}) })
	return nil
}

// prepareKernel makes what containers are attached to, and has the allocators adopt
// what is attached already. Endpoints of another identity are somebody's
// running containers: they are not touched, and nothing is begun beside them.
func (n *Node) prepareKernel(ctx context.Context, p *parts) (err error) {
	if err := n.setUpHost(ctx, p); err != nil {
		return fmt.Errorf("set up the host's network: %w", err)
	}
	if err := p.blockPlain(); err != nil { // as an earlier process has decided
		n.log.Warn("cannot block unencrypted packets, will retry", "err", err)
	}
	endpoints, err := p.Net.List(ctx)
	if err != nil {
		return err
	}
	for _, e := range endpoints {
		if e.Node != n.id.ID.Short() && !n.id.Was(e.Node) {
			return fmt.Errorf("the kernel has an endpoint of another node identity (%s, of %s): disconnect its containers with %s",
				e.HostIfname, e.Node, hint.AsRoot("stellar agent cleanup").Then(hint.Restart(hint.Agent)).Quoted())
		}
	}
	failpoint.Hit(failpoint.NodePrepared)
	p.Networks = n.newNetworks(p)
	if err := p.Networks.Start(ctx, p.DefaultNetwork(), endpoints); err != nil {
		return err
	}
	p.Holder = p.Networks.Default()
	return nil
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
