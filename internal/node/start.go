package node

import (
	"context"
	"fmt"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/pendingdel"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/observe/metrics"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/internal/service/settings"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// start brings up the parts of a node that has a cluster. It returns once they run in g.
func (n *Node) start(ctx context.Context, g *errgroup.Group) error {
	if n.IsRouter() {
		return n.startRouter(ctx, g)
	}
	// A former cluster's routes could hide the nodes that the store is about to call.
	n.cleanFormerCluster(ctx)
	p, err := n.openStore(ctx, g)
	if err != nil {
		return err
	}

	// The host's addresses and mode follow from the subnet.
	unconfirmed, err := n.awaitSubnet(ctx, p)
	if err != nil {
		return err
	}
	if p.Containerd, err = n.containerd(); err != nil {
		return err
	}

	// A change of mode sets the host up anew, so it must precede every part that uses the kernel or the allocators.
	n.setPhase("setting up the host's network")
	if err := n.prepareKernel(ctx, p); err != nil {
		return n.awaitKernel(ctx, p, err)
	}
	if err := n.settleMode(ctx, p, unconfirmed); err != nil {
		return n.awaitKernel(ctx, p, err)
	}

	// The agent calls the hold and the names during an attach. The names read the directory in turn, so they are
	// created before the agent, and run after the directory exists.
	p.Hold = n.opts.Hold.open(n.opts.Config, n.log)
	n.prepareNames(ctx, g, p)
	p.Agent = n.newAgent(ctx, g, p)
	p.Directory = n.newDirectory(p)
	p.External = n.newExternal(p)
	n.runDNS(ctx, g, p)
	n.prepareRoutes(p)

	// API calls and callbacks use the parts without a lock, so the parts are complete before they are published.
	n.publish(p)

	// The callbacks are registered before their readers run, so that no change after a reader's first round is lost.
	n.subscribe(p)
	n.runMembership(ctx, g, p, unconfirmed)
	n.runNetwork(ctx, g, p)
	n.runContainers(ctx, g, p)
	return nil
}

// openStore opens the replicated state, serves the other nodes, and returns the first parts. The store calls
// parts.applied from now on.
func (n *Node) openStore(ctx context.Context, g *errgroup.Group) (p *parts, err error) {
	n.setPhase("opening the store")
	c := n.opts.Config
	p = &parts{Parts: service.Parts{DNS: c.DNS.Enabled, Exits: n.exits}, log: n.log, clients: n.clientBackend, catalog: n.catalog, joins: &n.joins}
	p.Forwards = forwards.New(n.id.ID, filepath.Join(c.DataDir, forwards.File), membership.BootID(), n.log)
	p.records = settings.NewRecordPinner(n.log)
	p.services, p.Hosts = inventory.NewWatcher(n.id.Name, &p.Parts), p.hosts
	if p.Member, err = n.local.Open(ctx, p.applied); err != nil {
		return nil, err
	}
	p.followExits()
	p.Serve(ctx, g, n.server.Relay(), n.serveHosts, n.catalog.ServeReports)
	n.reg.MustRegister(metrics.Raft(p.Store, p.Tolerates))
	return p, nil
}

// awaitSubnet blocks until the node has a subnet. unconfirmed is true if the node goes on with its saved subnet, without
// a leader's confirmation.
func (n *Node) awaitSubnet(ctx context.Context, p *parts) (unconfirmed bool, err error) {
	n.setPhase("waiting for the cluster to confirm this node's subnet")
	assigned, unconfirmed, err := p.AwaitSubnet(ctx)
	if err != nil {
		return false, err
	}
	p.Network, p.Subnet = assigned.Network, assigned.Subnet
	return unconfirmed, nil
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

// prepareNames creates the parts that announce this node's names and feed its DNS server, and registers the domain with
// the host's resolver.
func (n *Node) prepareNames(ctx context.Context, g *errgroup.Group, p *parts) {
	c := n.opts.Config
	offers := n.newAnnouncer(p)
	p.offers.Store(offers)
	p.LocalNames = offers.Local
	p.relays = feeder.NewRelayKeeper(control.SocketOf(c.SocketPath()), n.log)
	p.relays.AllowSlowServer(c.Hold.Deadline.Duration) // A container may wait that long for its names.
	p.names.Store(n.newNames(p))
	n.startHostNames(ctx, g, p)
}

func (n *Node) newAgent(ctx context.Context, g *errgroup.Group, p *parts) *agent.Agent {
	c := n.opts.Config
	return agent.New(agent.Config{
		Node:             n.id.ID,
		NodeName:         n.id.Name,
		Boot:             membership.BootID(),
		Dir:              filepath.Join(c.DataDir, requestDir),
		IgnoreNamespaces: c.Containerd.IgnoreNamespaces,
		Containers:       p.Containerd,
		Leases:           p.Leases(p.Networks),
		Networks:         agentNetworks{p.Networks, n.docker},
		Network:          agent.Kernel(p.Net),
		Hold:             holdOf(p.Hold),
		NameFiles:        n.nameFiles(ctx, g, p),
		PendingDels:      pendingdel.Beside(c.SocketPath()),
		StoreHostname:    p.Containerd.StoreHostname,
		ClientCNI:        events.CtrCNI,
		Barred:           p.Removed,
		Exits:            p.Exits,
		Retention:        retention{p},
		OnChange:         func(change agent.Change) { n.agentChanged(p, change) },
		Logger:           n.log,
		Metrics:          agent.NewMetrics(n.reg),
	})
}

func (n *Node) newDirectory(p *parts) *directory.Directory {
	offers := p.offers.Load()
	return directory.New(directory.Config{
		Agent: p.Agent, Containerd: p.Containerd, Networks: p.Networks, Readiness: offers, HealthChanged: offers.Changed,
		DockerSocket: n.opts.Config.Docker.Address, DockerBridges: p.Net.DockerBridges, Connections: n.docker.Connections,
	})
}

// runDNS starts feeding and watching the DNS server, unless it is switched off.
func (n *Node) runDNS(ctx context.Context, g *errgroup.Group, p *parts) {
	names := p.names.Load()
	if names == nil {
		return
	}
	g.Go(func() error { return names.Run(ctx) })
	g.Go(func() error { return p.relays.Run(ctx) })
	g.Go(func() error { return n.watchOwnDNS(ctx, p) })
}

// prepareRoutes computes the first paths to the peers, and creates the route reconciler.
func (n *Node) prepareRoutes(p *parts) {
	p.monitor = n.newMonitorLink()
	n.advancePaths(p) // Other parts read the paths before the reconciler's first round.
	p.Routes = routes.New(routes.Config{
		Namespace: -1, Logger: n.log, OnRound: n.meters.Routed,
		BeforeRound: func() { n.advancePaths(p) }, Wants: func() routes.Wants { return *p.wants.Load() },
		OnRepair: func(r routes.Route) {
			n.meters.Repaired("route")
			p.Agent.Record("repair", r.Destination.String(), "route restored")
		},
	})
}

// publish hands the complete parts to the store's goroutine, the metrics and the API.
func (n *Node) publish(p *parts) {
	p.View(func(s *ipam.State) { n.joins.index.Store(s.Index()) })
	p.routesReady.Store(p.Routes)
	n.reg.MustRegister(p.Agent, metrics.Leases(p.Networks, p.Agent, p.Member), metrics.Host(p.Routes, p.Containerd, p.Hold), metrics.Peers(n.peers), metrics.FastPath(p.Net))
	n.reg.MustRegister(metrics.Services(p.services.ReadyReplicas))
	n.mu.Lock()
	n.parts = p
	n.mu.Unlock()
	n.setPhase("waiting for containerd")
	n.log.Info("node is up", "node", n.id.Name, "id", n.id.ID.Short(), "subnet", p.Subnet.Prefix)
	failpoint.Hit(failpoint.NodeUp)
}

// runMembership starts the parts that follow this node's place in the cluster.
func (n *Node) runMembership(ctx context.Context, g *errgroup.Group, p *parts, unconfirmed bool) {
	if unconfirmed {
		g.Go(func() error { return p.ConfirmSubnet(ctx) })
	}
	g.Go(func() error { return n.awaitMode(ctx, p) })
	p.Watcher.ReclaimAlso(p.Networks.Unclaimed)
	g.Go(func() error { return p.Watcher.Watch(ctx) })
	g.Go(func() error { return p.WatchRaft(ctx, p.Agent.Record) })
	g.Go(func() error { return p.WatchPresence(ctx) })
}

// runNetwork starts the reconcilers of the host's network, and discovery.
func (n *Node) runNetwork(ctx context.Context, g *errgroup.Group, p *parts) {
	g.Go(func() error { return p.Networks.Run(ctx) })
	g.Go(func() error { return p.Net.Run(ctx) })
	g.Go(func() error { return p.Routes.Run(ctx) })
	g.Go(func() error { return p.runWays(ctx) })
	g.Go(func() error { return n.runMonitor(ctx, p) })
	g.Go(func() error { return p.clients.Run(ctx) })
	g.Go(func() error { return n.runForwards(ctx, p) })
	g.Go(func() error { return n.connectCatalog(ctx, p) })
}

// runContainers starts the agent, and the parts that read it or feed it.
func (n *Node) runContainers(ctx context.Context, g *errgroup.Group, p *parts) {
	// The hold reports to the agent before containerd's first listing, so the agent learns of each held program from
	// one of the two.
	n.runHold(ctx, g, p)
	g.Go(func() error { return p.Agent.Run(ctx) })
	g.Go(func() error { return p.External.Run(ctx) })
	g.Go(func() error { return n.runRecordPins(ctx, p) })
	g.Go(func() error { return p.offers.Load().Run(ctx) })
	g.Go(func() error { return p.Directory.Run(ctx) })
	g.Go(func() error { return p.services.Run(ctx) })
	onHint := func(key events.Key) { n.containerHinted(p, key) }
	g.Go(func() error { return p.Containerd.Run(ctx, containerdSink{p.Agent, p.Hold, onHint}) })
}
