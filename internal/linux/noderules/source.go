package noderules

import (
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// This file has the source filter, which keeps containers from spoofing addresses. Each endpoint is one element
// of a set, so an attach costs one small transaction. A link without an element passes nothing.

const (
	// endpointSet holds each endpoint's interface, MAC address and IP address.
	endpointSet = "endpoints"
	// routedSet is like endpointSet, but holds the endpoints that are not attached to the bridge. It is used only in
	// bridge mode.
	routedSet = "apart"

	dhcpServerPort, dhcpClientPort = 67, 68
	// icmpv6FirstControl is the first ICMPv6 type after errors and echo. Multicast and neighbour discovery follow it.
	icmpv6FirstControl = 130
)

var (
	etherGroup    = rules.EthernetHeader(0, 5) // The destination address without its last byte.
	etherSource   = rules.EthernetHeader(6, 6)
	etherType     = rules.EthernetHeader(12, 2) // In a frame with a VLAN tag, this is the tag's type.
	arpFormat     = rules.NetworkHeader(0, 6)
	arpSenderMAC  = rules.NetworkHeader(8, 6)
	arpSenderAddr = rules.NetworkHeader(14, 4)
	fragmentField = rules.NetworkHeader(6, 2)
	protocolField = rules.NetworkHeader(9, 1)

	ipv6Multicast = netip.MustParsePrefix("ff00::/8")
	ipv6LinkLocal = netip.MustParsePrefix("fe80::/10")
)

// Endpoint holds the source addresses that one container interface may use.
type Endpoint struct {
	MAC    net.HardwareAddr
	Addr   netip.Addr
	Routed bool // The interface is not a port of the bridge.
	// Secondary is true if the container's way out is another program's interface; see secondary.go.
	Secondary bool
}

func (e Endpoint) key(ifname string) string {
	return rules.Key(rules.Name(ifname), e.MAC, e.Addr.AsSlice())
}

// endpointSetFor returns the name of the set for routed endpoints, or for the bridge's ports.
func (h Host) endpointSetFor(routed bool) string {
	if routed && !h.routed() {
		return routedSet
	}
	return endpointSet
}

func (b *builder) declareEndpoints(t *table, set string) string {
	keys := t.set(rules.Set{Name: set, Key: []rules.Type{rules.Ifname, rules.EtherAddr, rules.IPv4Addr}})
	for ifname, e := range b.Endpoints {
		if b.endpointSetFor(e.Routed) == set {
			keys[e.key(ifname)] = ""
		}
	}
	return set
}

// filterRoutedSources returns rules that drop spoofed packets from routed endpoints. A packet passes only if its
// interface, source MAC and source IP address match a known routed endpoint.
//
// Link-local multicast frames can bypass the bridge and reach the host directly from a bridge port. These rules stop
// such frames too, because a bridge port never matches a routed endpoint.
func (b *builder) filterRoutedSources() []rules.Rule {
	set := b.declareEndpoints(b.ip, b.endpointSetFor(true))
	chain := b.ip.chain(layout.SourceFilter, append(acceptOwnSource(rules.IPv4, set), rule("drop all other packets from containers", deny()))...)
	return []rules.Rule{rule("check the source of routed containers' packets", fromContainers(), notIn(b.Bridge), rules.Goto(chain)), dropLeavingLinks()}
}

// filterBridgeSources returns rules that drop spoofed frames from the containers on Stellar's bridge.
//
// While the bridge is unused, it returns no rules, but still declares the chain with the checks. This way, the agent
// finds out at startup if the kernel lacks nftables support for bridges.
func (b *builder) filterBridgeSources() []rules.Rule {
	if b.routed() {
		return nil
	}
	set := b.declareEndpoints(b.bridge, endpointSet)
	ethernetAndIPv4 := arpFormat.Is(0, 1, 8, 0, 6, 4)
	chain := b.bridge.chain(layout.SourceFilter, append(acceptOwnSource(rules.Bridge, set),
		rule("accept ARP with the container's own addresses", rules.Only(rules.IPv4), etherType.Is(bigEndian(unix.ETH_P_ARP)...), ethernetAndIPv4,
			rules.In(set, rules.InName, etherSource, arpSenderAddr), rules.In(set, rules.InName, arpSenderMAC, arpSenderAddr), rules.Accept()),
		rule("drop all other packets from containers", deny()))...)
	if !b.BridgeInUse {
		return nil
	}
	return []rules.Rule{rule("check the source of containers' frames", fromContainers(), rules.Goto(chain)), dropLeavingLinks()}
}

// dropLinkLocalFrames drops frames that are addressed to the bridge itself, such as STP. They skip the prerouting hook.
func (b *builder) dropLinkLocalFrames() []rules.Rule {
	if b.routed() || !b.BridgeInUse {
		return nil
	}
	return oneRule("drop containers' frames to link-local groups", fromContainers(), etherGroup.Is(0x01, 0x80, 0xc2, 0, 0), deny())
}

// acceptOwnSource returns rules that accept an IP packet if its source MAC and IP addresses belong to the sending
// endpoint. Some packets do not pass even with the right source:
//   - UDP from port 67 to port 68, so that a container cannot answer DHCP clients directly. It can still answer a DHCP
//     relay through a published port.
//   - UDP without readable ports, except for non-initial fragments.
//   - IPv6 neighbour discovery, multicast and link-local traffic. This also blocks DHCPv6.
//   - VLAN-tagged frames.
//
// The first rule drops VLAN-tagged frames by their EtherType. That test needs a rule of its own to survive a save and
// reload, because nft(8) omits `ether type ip` when the same rule also matches an IP field.
func acceptOwnSource(family rules.Family, set string) []rules.Rule {
	var ethernet, ip rules.Expr
	if family == rules.Bridge {
		ip = rules.CarriesIP()
	} else {
		ethernet = rules.FromEthernet()
	}
	ownSource := slices.Concat(ethernet, rules.In(set, rules.InName, etherSource, rules.Source))
	v4, v6 := slices.Concat(rules.Only(rules.IPv4), ip), slices.Concat(rules.Only(rules.IPv6), ip)
	udp := rules.Protocol.Is(unix.IPPROTO_UDP)
	otherType := slices.Concat(etherType.Not(bigEndian(unix.ETH_P_IP)...), etherType.Not(bigEndian(unix.ETH_P_ARP)...),
		rules.WithIPv6(etherType.Not(bigEndian(unix.ETH_P_IPV6)...)))
	return []rules.Rule{
		rule("drop frames of other protocols", ethernet, otherType, deny()),
		rule("accept IPv4 other than UDP with the container's own source", v4, protocolField.Not(unix.IPPROTO_UDP), ownSource, rules.Accept()),
		rule("accept UDP with the container's own source, unless from a DHCP server", v4, udp, rules.SourcePort.Not(bigEndian(dhcpServerPort)...), ownSource, rules.Accept()),
		rule("accept UDP with the container's own source, unless to a DHCP client", v4, udp, rules.DestPort.Not(bigEndian(dhcpClientPort)...), ownSource, rules.Accept()),
		rule("accept later UDP fragments with the container's own source", v4, protocolField.Is(unix.IPPROTO_UDP), fragmentField.And([]byte{0x1f, 0xff}, nil).Not(0, 0), ownSource, rules.Accept()),
		rule("drop IPv6 frames that are not addressed to the host", v6, rules.NotForHost(), deny()),
		rule("drop IPv6 multicast", v6, rules.Destination.Within(ipv6Multicast), deny()),
		rule("drop IPv6 to link-local addresses", v6, rules.Destination.Within(ipv6LinkLocal), deny()),
		// The Source.Within match is not needed for filtering. It is a workaround for nft(8), which reloads a saved
		// copy of this rule unchanged only if the rule also matches an address.
		rule("drop ICMPv6 other than errors and echo", v6, rules.IsICMP(), rules.Source.Within(anyAddress), rules.ICMPType.AtLeast(icmpv6FirstControl), deny()),
		rule("accept IPv6 with the container's own source", v6, ownSource, rules.Accept()),
	}
}

// arpTable drops ARP from routed links. Both ends of such a link have permanent neighbour entries and need no ARP.
func (b *builder) arpTable() rules.Table {
	return rules.Table{Family: rules.ARP, IPv4Only: true, Chains: []rules.Chain{{
		Name: layout.Input, Type: rules.Filter, Hook: rules.ARPInput,
		Rules: []rules.Rule{rule("drop ARP from routed containers", fromContainers(), notIn(b.Bridge), deny()), dropLeavingLinks()},
	}}}
}

func dropLeavingLinks() rules.Rule {
	return rule("drop packets from links that are being deleted", rules.InGroup.Has(LeavingGroup), rules.Drop())
}
