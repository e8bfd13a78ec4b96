package node

import (
	"context"
	"net/netip"
	"path/filepath"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/raftstore/holder"
	"stellar.io/stellar/routes"
)

// networksFile is inside the data directory: what the cluster last said of its networks.
const networksFile = "networks.json"

// newNetworks returns the manager of this node's networks, with the plan that the node has saved.
func (n *Node) newNetworks(p *parts) *networks.Manager {
	c := n.opts.Config
	return networks.New(networks.Config{
		Node: n.id.ID, File: filepath.Join(c.DataDir, networksFile), Cluster: p.Member, Kernel: p.Net, Logger: n.log, Phase: n.setPhase,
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
