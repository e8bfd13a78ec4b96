package node

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/diagnose"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
	"stellar.io/stellar/routes"
)

// networksFile is inside the data directory: what the cluster last said of its networks.
const networksFile = "networks.json"

// newNetworks returns the manager of this node's networks, with the plan that the node has saved.
func (n *Node) newNetworks(p *parts) *networks.Manager {
	c := n.opts.Config
	return networks.New(networks.Config{
		Node: n.id.ID, File: filepath.Join(c.DataDir, networksFile), Cluster: p.Member, Kernel: exitsFirst{p.Net, p.Exits}, Logger: n.log, Phase: n.setPhase,
		Docker: n.docker, DockerBridges: p.Net.DockerBridges,
		HostRanges: func() (out []networks.HostRange, err error) {
			uses, err := routes.Overlaps(-1, netip.PrefixFrom(netip.IPv4Unspecified(), 0), c.Bridge)
			for _, u := range uses {
				out = append(out, networks.HostRange(u))
			}
			return out, err
		},
		Allocator: holder.Config{
			Store: p.Store, Cluster: p.ClusterID(), JournalPath: filepath.Join(c.DataDir, "journal"),
			CommitWait: c.CommitWait.Duration, CoolDown: c.CoolDown.Duration, OnSync: n.meters.Synced,
			OnUnused: p.Net.MarkStale, OnBind: p.Net.TakeOver,
		},
	})
}

// newDockerKeeper returns the owner of this node's Docker networks.
func (n *Node) newDockerKeeper() *dockernet.Keeper {
	c := n.opts.Config
	return dockernet.New(dockernet.Config{
		DataDir: c.DataDir, Docker: dockerstate.NewAPI(c.Docker.Address), Containerd: c.Containerd.Address, Logger: n.log,
		IgnoredNamespaces: c.Containerd.IgnoreNamespaces,
		Cluster:           of(n, func(p *parts) dockernet.Cluster { return p.Networks.DockerView() }),
		Networks:          of(n, func(p *parts) dockernet.Cluster { return p.Networks.DockerNetworks() }),
		Routes: func() (destinations []netip.Prefix, err error) {
			uses, err := routes.Overlaps(-1, netip.PrefixFrom(netip.IPv4Unspecified(), 0), c.Bridge)
			for _, u := range uses {
				destinations = append(destinations, u.Prefix)
			}
			return destinations, err
		},
		Firewall: readFirewall,
	})
}

// DockerRenumberings implements diagnose.Node.
func (n *Node) DockerRenumberings(ctx context.Context) ([]firewall.Renumbering, error) {
	return n.docker.Renumberings(ctx)
}

// ListDockerNetworks implements diagnose.Node.
func (n *Node) ListDockerNetworks(ctx context.Context) ([]api.DockerNetwork, error) {
	return n.docker.List(ctx, "")
}

// networkParts returns the parts that the backend of the networks needs.
func (n *Node) networkParts(p *parts) *networks.Parts {
	return &networks.Parts{
		Members: p.Member, Manager: p.Networks, DockerEndpoints: p.dockerEndpoints, ListeningOnLease: p.listeningOnLease,
		AwaitExits: p.Exits.Await,
		ExitProblem: func(network string) string {
			return diagnose.ExitProblem(&p.Parts, network)
		},
	}
}

// nodeRejections are the agent's rejection codes whose cause lies in the node or the network, and not in the container.
var nodeRejections = []string{"subnet-full", "node-full", "network-denied"}

// dockerEndpoints implements networks.Parts.DockerEndpoints.
func (p *parts) dockerEndpoints(ctx context.Context) (list []networks.DockerEndpoint, err error) {
	if !chans.Wait(ctx, p.Agent.Settled()) {
		return nil, fmt.Errorf("wait for containerd's list of containers: %w", ctx.Err())
	}
	ofDocker := func(key events.Key) bool { return dockerstate.PlainNamespace(key.Namespace) == dockerstate.Namespace }
	for key := range p.Directory.Names() {
		if !ofDocker(key) {
			continue
		}
		if err := p.Agent.Idle(ctx, key); err != nil {
			return nil, fmt.Errorf("wait for the container %s: %w", key, err)
		}
	}
	endpoints := p.Directory.EndpointsWith(func(e *agent.Endpoint) bool { return ofDocker(e.Key) })
	names := map[ipam.Owner]ipam.LeaseNames{}
	for _, l := range p.Directory.Leases(p.Address().Addr()) {
		names[l.Owner] = feeder.NamesOf(l)
	}
	p.View(func(s *ipam.State) {
		for _, e := range endpoints {
			lease, replicated := s.Lease(e.Address)
			published := replicated && s.LeaseNames(lease) == names[e.Owner] && s.Service(lease).Name == e.Service
			list = append(list, networks.DockerEndpoint{
				Container: e.Key.ID, Name: e.Name, Network: e.Network, ByDocker: e.Source == "docker", Reason: e.Reason,
				Pending: e.State == agent.StatePending || e.State == agent.StateRetrying, Rejected: e.State == agent.StateRejected,
				Misconfigured: e.State == agent.StateRejected && !slices.Contains(nodeRejections, e.RejectCode), Unpublished: !published,
			})
		}
	})
	return list, nil
}
