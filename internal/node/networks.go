package node

import (
	"net/netip"
	"path/filepath"

	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// networksFile is inside the data directory: what the cluster last said of its networks.
const networksFile = "networks.json"

// realm is what networks need of this node's membership.
type realm struct{ *membership.Member }

func (r realm) View(fn func(*ipam.State)) { r.Store.View(fn) }

// newNetworks returns what follows the cluster's networks, with what this node remembers.
func (n *Node) newNetworks(p *parts) *networks.Manager {
	return networks.New(networks.Config{
		Node: n.id.ID, File: filepath.Join(n.opts.Config.DataDir, networksFile), Cluster: realm{p.Member}, Kernel: p.net, Logger: n.log,
	})
}

// placement returns the subnet and gateway for an address of a named network.
func (p *parts) placement(a netip.Addr) (subnet netip.Prefix, gateway netip.Addr, named bool) {
	n, named := p.networks.Of(a)
	return n.Subnet.Prefix, netsetup.RoutedGateway, named
}
