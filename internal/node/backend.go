package node

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster"
	"stellar.io/stellar/internal/cluster/admin"
	"stellar.io/stellar/internal/cluster/joining"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/recovery"
	"stellar.io/stellar/internal/diagnose"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/internal/observe/bugreport"
	"stellar.io/stellar/internal/observe/health"
	"stellar.io/stellar/internal/observe/web"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/attachments"
	"stellar.io/stellar/internal/service/clients"
	"stellar.io/stellar/internal/service/endpoints"
	"stellar.io/stellar/internal/service/externaladmin"
	"stellar.io/stellar/internal/service/feed"
	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/internal/service/leases"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/internal/service/publicports"
	"stellar.io/stellar/internal/service/settings"
	"stellar.io/stellar/routes"
)

// Each part answers the API for what it knows. These are names for fields.
type (
	memberAdmin      = admin.Backend
	tokenAdmin       = joining.Admin
	recoveryAdmin    = recovery.Admin
	settingBackend   = settings.Backend
	routeAdmin       = routes.Admin
	diagnoseBackend  = diagnose.Backend
	endpointBackend  = endpoints.Backend
	leaseBackend     = leases.Backend
	eventBackend     = feed.Backend
	healthBackend    = health.Backend
	debugBackend     = bugreport.Backend
	clientBackend    = clients.Backend
	networkBackend   = networks.Backend
	attachBackend    = attachments.Backend
	portBackend      = portadmin.Explainer
	publicBackend    = publicports.Backend
	externalBackend  = externaladmin.Backend
	inventoryBackend = inventory.Inventory
)

// backends are all of them.
type backends struct {
	memberAdmin
	tokenAdmin
	recoveryAdmin
	settingBackend
	routeAdmin
	*diagnoseBackend
	*endpointBackend
	*leaseBackend
	*eventBackend
	*healthBackend
	*debugBackend
	*clientBackend
	*networkBackend
	*attachBackend
	*portBackend
	*publicBackend
	*externalBackend
	*inventoryBackend
}

var (
	_ server.Backend = (*Node)(nil)
	_ web.Source     = (*Node)(nil)
)

// newBackends gives each backend a function that returns the parts once the node has them.
func (n *Node) newBackends() backends {
	member := ofMember(n, func(m *cluster.Member) *membership.Member { return m.Member })
	ready := of(n, func(p *parts) *service.Parts { return &p.Parts })
	endpointBackend := &endpoints.Backend{ID: n.id.ID, Name: n.id.Name, Parts: of(n, endpointParts), LocalDockerNetworks: n.ListDockerNetworks}
	adminParts := func(m *cluster.Member) *admin.Parts {
		p := m.AdminParts()
		p.DockerAdvice = endpointBackend.ReleaseAdvice
		return p
	}
	return backends{
		memberAdmin:   admin.Backend{Ready: ofMember(n, adminParts)},
		tokenAdmin:    joining.Admin{Ready: member},
		recoveryAdmin: recovery.Admin{Ready: member},
		settingBackend: settings.Backend{
			Ready: of(n, func(p *parts) settings.Cluster { return p.Member }), RefuseUsed: refuseUsedIPv6,
			Await:   func(ctx context.Context, index uint64) { n.networkBackend.Await(ctx, index) },
			CatchUp: n.catchUp, Peers: n.peers,
		},
		routeAdmin:      routes.Admin{Ready: n.routeManager},
		diagnoseBackend: diagnose.New(n.opts.Config, n.id, n.log, n, ready),
		endpointBackend: endpointBackend,
		eventBackend:    &feed.Backend{ID: n.id.ID, Name: n.id.Name, Parts: ready},
		portBackend:     n.newPortBackend(),
		publicBackend:   n.newPublicBackend(),
		externalBackend: &externaladmin.Backend{ID: n.id.ID, Name: n.id.Name, Parts: ready},
		attachBackend:   &attachments.Backend{Name: n.id.Name, Parts: ready},
		healthBackend: &health.Backend{
			Node: n.id.Name, Parts: ready, Phase: n.currentPhase, Config: n.opts.Config, Early: n.reportEarly, Router: n.router.Load,
			Mode: n.checkMode, HostNames: n.checkHostNames, Docker: n.checkDocker, DNS: n.checkNames, Discovery: n.checkDiscovery,
			RecentJoin: n.checkRecentJoin,
		},
		debugBackend: &bugreport.Backend{
			Node: n.id.Name, ID: n.id.ID, Version: n.opts.Version, Config: n.opts.Config, Logs: n.opts.Logs, Metrics: n.reg, Fenced: n.Fenced, Phase: n.currentPhase, Parts: ready,
		},
		leaseBackend: &leases.Backend{ID: n.id.ID, Name: n.id.Name, Parts: of(n, func(p *parts) *leases.Parts {
			return &leases.Parts{Cluster: p.Member, Subnets: p.Networks.Subnets(), Holder: p.Networks, Agent: p.Agent, Kernel: p.Net}
		})},
		networkBackend:   &networks.Backend{ID: n.id.ID, Docker: n.docker, DiscoverySocket: n.catalog.Describe, Parts: of(n, n.networkParts)},
		clientBackend:    clients.New(n.id.ID, of(n, clientParts)),
		inventoryBackend: inventory.New(n.id.Name, ready),
	}
}

func endpointParts(p *parts) *endpoints.Parts {
	return &endpoints.Parts{Member: p.Member.Member, Directory: p.Directory, Networks: p.Networks, Agent: p.Agent, Net: p.Net}
}

func clientParts(p *parts) *clients.Parts {
	out := &clients.Parts{Cluster: p.Member, Subnet: p.Subnet, Leases: p.Leases(p.Holder), Held: p.Holder.All, Look: p.Ways.Look}
	if p.DNS {
		out.DNS, out.Search = p.Gateway(), zone.Search(p.Network.Name)
	}
	return out
}

// of returns a function that picks from the parts what somebody needs, or says what is
// missing before there are any.
func of[T any](n *Node, pick func(*parts) T) func() (T, error) {
	return func() (out T, err error) {
		p, err := n.ready()
		if err == nil {
			out = pick(p)
		}
		return out, err
	}
}

// ready returns the parts, or an error that says what the node still waits for. The code
// api.CodeNoLeader means that the node is starting: the command line waits then.
func (n *Node) ready() (*parts, error) {
	starting := func(phase string) error {
		return api.Errorf(api.CodeNoLeader, "the node is not ready: %s", phase).WithHint("`stellar check` names the cause if this lasts")
	}
	switch p, refusal := n.current(), n.refusal.Load(); {
	case n.local.Recovery.Resetting():
		return nil, starting("deleting its former cluster")
	case n.AnnouncedRestart() != "":
		return nil, starting(n.AnnouncedRestart())
	case p != nil:
		return p, nil
	case refusal != nil:
		return nil, api.Errorf(api.CodeNoLeader, "%s", refusal.problem).WithHint(refusal.remedy)
	case n.IsRouter():
		return nil, noNode()
	case n.HasCluster():
		return nil, starting(n.currentPhase())
	case n.Lost() != nil:
		return nil, n.Lost()
	case n.opts.Config.Init:
		return nil, starting("creating the cluster")
	case n.local.JoinsByItself():
		return nil, api.Errorf(api.CodeNotInitialized, "this node is not in a cluster yet: %s", n.currentPhase()).WithHint("the agent keeps trying: `stellar wait ready`")
	case len(n.opts.Config.Cluster.Join) > 0:
		return nil, api.Errorf(api.CodeNotInitialized, "this machine has left its cluster, so it joins none by itself").WithHint(n.RejoinHint())
	}
	return nil, api.Errorf(api.CodeNotInitialized, "this node is not in a cluster yet").
		WithHint("create one: `stellar cluster init`; or join one: `stellar cluster join --ssh USER@SERVER`")
}

// Version implements server.Agent.
func (n *Node) Version(context.Context) (api.VersionInfo, error) { return n.opts.Version, nil }

// InitCluster implements server.Agent.
func (n *Node) InitCluster(ctx context.Context, s api.ClusterSpec) (api.Cluster, error) {
	if n.IsRouter() {
		return api.Cluster{}, api.Errorf(api.CodeConflict, "an infrastructure router cannot create a cluster; it can only join one").WithHint("stellar cluster join NODE --token-file FILE")
	}
	if !n.HasCluster() { // A member's host uses the cluster's IPv6 prefix.
		if err := refuseUsedIPv6(s.IPv6Prefix); err != nil {
			return api.Cluster{}, err
		}
	}
	if err := n.requireKernel(s.SubnetPrefix); err != nil {
		return api.Cluster{}, err
	}
	err := n.local.Init(ctx, s)
	if errors.Is(err, joining.ErrHasCluster) {
		return n.repeatInit(ctx, s)
	}
	if err != nil {
		return api.Cluster{}, err
	}
	c, err := n.awaitClusterInfo(ctx)
	c.Changed = true
	return c, err
}

// JoinCluster implements server.Membership. It returns when the node holds its subnet. A
// silent port is named as what it is.
func (n *Node) JoinCluster(ctx context.Context, s api.JoinSpec) (api.Joined, error) {
	if err := n.requireKernel(0); err != nil {
		return api.Joined{}, err
	}
	if n.hasReplaced(s.Replace) {
		s.Replace = ""
	}
	member := n.current()
	if member != nil {
		if err := member.Watcher.CheckJoin(ctx, s.Address); err != nil {
			return api.Joined{}, err
		}
	}
	out, err := n.local.Join(ctx, s)
	if err == nil && member != nil {
		if err := member.CompleteJoin(ctx, &out); err != nil {
			return api.Joined{}, err
		}
	}
	if err == nil {
		n.joins.restart()
		err = n.awaitParts(ctx)
		if p := n.current(); p != nil { // a join that is repeated has no answer of a server
			out.Network, out.Subnet, out.Follows = p.Network.Prefix, p.Subnet.Prefix, p.Follows()
			out.Warnings = append(out.Warnings, p.Ways.JoinWarnings()...)
		}
		return out, err
	}
	server, bad := netip.ParseAddrPort(s.Address)
	if code := api.CodeOf(err); code != api.CodeUnreachable && code != api.CodeTimeout || bad != nil || !check.Closed(ctx, server) {
		return out, err
	}
	return out, api.Errorf(api.CodeUnreachable, "no reply from %s: %w", s.Address, err).
		WithHint("if that host is up, its firewall closes the port or bans this machine's address; there, lift the ban or open the port, " + firewall.OpenPort(server.Port()).String())
}

// awaitParts returns when the node holds its subnet, or when the kernel refuses the host's network.
func (n *Node) awaitParts(ctx context.Context) error {
	for {
		if p := n.current(); p != nil || n.router.Load() != nil {
			return nil
		}
		if refusal := n.refusal.Load(); refusal != nil {
			return api.Errorf(api.CodeUnhealthy, "%s is a member of the cluster, but %s", n.id.Name, refusal.problem).WithHint(refusal.remedy)
		}
		if !chans.Sleep(ctx, 5*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// catchUp waits until this node has applied all committed entries.
func (n *Node) catchUp(ctx context.Context) error {
	p, err := n.ready()
	if err != nil {
		return err
	}
	return membership.Outcome(p.Store.LinearizableRead(ctx))
}
