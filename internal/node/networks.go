package node

import (
	"net/netip"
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
		Node: n.id.ID, File: filepath.Join(c.DataDir, networksFile), Cluster: p.Member, Kernel: p.net, Logger: n.log, Phase: n.setPhase,
		Allocator: holder.Config{
			Store: p.Store, Cluster: p.ClusterID(), JournalPath: filepath.Join(c.DataDir, "journal"),
			CommitWait: c.CommitWait.Duration, CoolDown: c.CoolDown.Duration, OnSync: n.meters.Synced,
		},
	})
}

// defaultNetwork returns the default network with the subnet and mode in which this node runs.
func (p *parts) defaultNetwork() networks.Network {
	return networks.Network{Network: p.network, Subnet: p.subnet}
}

// gateway is the next hop of the default network's containers, where the DNS server listens.
func (p *parts) gateway() netip.Addr { return p.defaultNetwork().Gateway() }
