package service

import (
	"net/netip"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/cluster"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/hold"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// Parts holds the components of a running node. They are set once the node holds its subnet, and do not change
// afterwards.
type Parts struct {
	*cluster.Member
	Network ipam.Network // the default network
	Subnet  ipam.Subnet  // this node's subnet, with the mode currently set up in the kernel
	DNS     bool         // Stellar's DNS server is switched on

	Containerd *events.Client
	Agent      *agent.Agent
	Directory  *directory.Directory // the only source of facts about containers and endpoints
	Hold       *hold.Holder         // nil if disabled
	Net        *netsetup.Network
	Networks   *networks.Manager
	Routes     *routes.Manager
	Ways       *reach.Ways
	Forwards   *forwards.Keeper
	Exits      *exits.Keeper
	External   *external.Keeper

	// LocalNames returns the names of this node's containers, or nil while they are unknown.
	LocalNames func() *zone.Local
	// Hosts returns the running containers of all nodes as this node's DNS knows them. The caller may change the list.
	Hosts func() []zone.Host
}

// Ready returns the node's components, or an error that explains why the node is still starting.
type Ready func() (*Parts, error)

// DefaultNetwork returns the default network, with the subnet and mode that this node currently uses.
func (p *Parts) DefaultNetwork() networks.Network {
	return networks.Network{Network: p.Network, Subnet: p.Subnet}
}

// Gateway is the next hop of the default network's containers, where the DNS server listens.
func (p *Parts) Gateway() netip.Addr { return p.DefaultNetwork().Gateway() }

// Resolver returns the DNS servers and search domains for a network's containers. Both are nil if Stellar's DNS is
// disabled. In that case, the containers' resolv.conf and hosts files are left unchanged.
func (p *Parts) Resolver(network string) (servers []netip.Addr, search []string) {
	if !p.DNS {
		return nil, nil
	}
	return []netip.Addr{p.Gateway()}, zone.Search(network)
}

// Address returns the address of the node-to-node port. It returns the zero value if the node has no port, and so no
// connections to other nodes.
func (p *Parts) Address() netip.AddrPort {
	if p.Port == nil {
		return netip.AddrPort{}
	}
	return p.Port.Advertise()
}
