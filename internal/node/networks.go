package node

import (
	"net/netip"
	"path/filepath"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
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
		Docker: dockerstate.NewAPI(c.Docker.Address), DockerBridges: p.Net.DockerBridges,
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
