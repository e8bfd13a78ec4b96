package noderules

import (
	"net/netip"

	"stellar.io/stellar/internal/linux/uplinks"
)

const (
	// LinkGroup is the interface group of Stellar's bridge and of the host ends of its veth pairs.
	LinkGroup = 147
	// LeavingGroup is a bit in the interface group of links that are about to be deleted. Such links pass no packets.
	LeavingGroup = 1 << 30
)

// Node describes everything on which a node's rules depend. Addresses are IPv4 unless a field says otherwise;
// package rules derives the IPv6 rules. A field with its zero value adds no rules.
type Node struct {
	Host

	// Endpoints holds the source addresses that each container may use, keyed by the host-side interface name.
	Endpoints map[string]Endpoint
	// ForeignLinks lists the interfaces that these containers have from other programs.
	ForeignLinks []ForeignLink
	// BridgeInUse is true once a container has been attached to Stellar's bridge. Until then, the bridge's
	// anti-spoofing filter is inactive, so that it does not slow down other programs' bridges.
	BridgeInUse bool

	// Agents lists the IPv4 and IPv6 addresses of the other nodes' agents. 0.0.0.0 stands for unknown addresses.
	Agents []netip.AddrPort
	// NodeAddrs lists the addresses that the other nodes have in their own subnets.
	NodeAddrs []netip.Addr
	// OtherClients lists the addresses of the other nodes' WireGuard clients.
	OtherClients []netip.Addr
	// ClusterIPv6 is true if the cluster uses IPv6, even if this node does not.
	ClusterIPv6 bool
	// TunnelTo lists the subnets that may be reached only through the tunnel.
	TunnelTo []netip.Prefix
	// TunnelFrom lists the subnets whose packets must arrive through the tunnel.
	TunnelFrom []netip.Prefix

	Networks Networks
	Ingress  *Ingress
	Opened   Opened

	// OwnDNS is true while Stellar's DNS server answers at port 53 of the gateway.
	OwnDNS bool
	// RedirectDNS is true if queries to port 53 of the gateway must be redirected to the DNS server's actual port.
	RedirectDNS bool

	// Lookalikes lists the interfaces whose names begin with ManagedBridgePrefix, but which are not managed bridges.
	Lookalikes []string

	Docker        *Docker
	DiscoveryPins []DiscoveryPin
	Forwards      Forwards
	// SourceRoutes lists the host's routing rules that select a table by source address, in both families.
	SourceRoutes []uplinks.SourceRoute
}

// Host is the part of a Node that does not change while the agent runs.
type Host struct {
	Range  netip.Prefix // The cluster's range, which is also the prefix of the default network.
	Subnet netip.Prefix // This node's subnet of the default network.

	Gateway      netip.Addr // The gateway of the default network.
	NamedGateway netip.Addr // The gateway of all named networks.

	Bridge string // The name of the default network's bridge. It is empty in mode routed.
	Tunnel string // The name of the WireGuard interface, if the node has one.

	AgentPorts []netip.AddrPort // The addresses at which this node's agent listens.
	Metrics    netip.AddrPort   // The address at which the agent serves metrics, if containers may read them.
	ProbePort  uint16           // The TCP port to which other nodes send liveness probes.
	Masquerade bool

	HasIPv6        bool // The kernel supports IPv6.
	RewriteRefused bool // The kernel refuses rules that rewrite packets without NAT.
}

func (h Host) routed() bool { return h.Bridge == "" }
