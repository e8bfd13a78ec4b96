package node

import (
	"path/filepath"

	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/raftstore/holder"
)

// networksFile is inside the data directory: what the cluster last said of its networks.
const networksFile = "networks.json"

// newNetworks returns the manager of this node's networks, with the plan that the node has saved.
func (n *Node) newNetworks(p *parts) *networks.Manager {
	c := n.opts.Config
	return networks.New(networks.Config{
		Node: n.id.ID, File: filepath.Join(c.DataDir, networksFile), Cluster: p.Member, Kernel: p.Net, Logger: n.log, Phase: n.setPhase,
		Allocator: holder.Config{
			Store: p.Store, Cluster: p.ClusterID(), JournalPath: filepath.Join(c.DataDir, "journal"),
			CommitWait: c.CommitWait.Duration, CoolDown: c.CoolDown.Duration, OnSync: n.meters.Synced,
		},
	})
}
