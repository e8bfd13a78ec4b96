package noderules

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// These are the sets of layout.PortsTable. Package netsetup/ports fills them, separately for IPv4 and IPv6.
const (
	PublicPortMap  = "anyone"     // Maps a protocol and a port to a container's address and port.
	PrivatePortMap = "private"    // The same, for the ports that only clients with private addresses reach.
	AddressPortMap = "addresses"  // The same, for the ports of one host address. That address precedes the port in the key.
	HairpinSet     = "callers"    // Has each container with a published port, as both source and destination.
	PublisherSet   = "publishers" // Has each container with a published port, in the bridge table.
)

// Published is the input of PublishedTables. It holds the host settings that the rules for published ports depend on.
type Published struct {
	Gateway        netip.Addr       // An address of the host that all containers can answer.
	DNS            netip.Addr       // The address of Stellar's DNS server, if the node has one.
	Group          []byte           // The containers' interface group, as EncodedLinkGroup returns it.
	BridgeMAC      net.HardwareAddr // It is nil in mode routed.
	BridgeSubnet   netip.Prefix     // It is zero if it is not known.
	RewriteRefused bool
}

// PublishedTables returns the nftables tables that forward published host ports to containers. It has no side effects.
//
// The tables are named layout.PortsTable. A node needs them only if Stellar itself publishes a port there. Docker
// publishes the ports of its own containers.
//
// Connections from ::1 or from a link-local address are not translated, because the kernel cannot forward them. This
// way they are refused instead of hanging.
func PublishedTables(p Published) []rules.Table {
	t := newTable(rules.IPv4, rules.Elements{})
	container := []rules.Type{rules.IPv4Addr, rules.Port}
	t.sets = []rules.Set{
		{Name: PublicPortMap, Key: []rules.Type{rules.Protocols, rules.Port}, Value: container, PerFamily: true},
		{Name: PrivatePortMap, Key: []rules.Type{rules.Protocols, rules.Port}, Value: container, PerFamily: true},
		{Name: AddressPortMap, Key: []rules.Type{rules.Protocols, rules.IPv4Addr, rules.Port}, Value: container, PerFamily: true},
		{Name: HairpinSet, Key: []rules.Type{rules.IPv4Addr, rules.IPv4Addr}, PerFamily: true},
	}
	toOtherHosts, toContainer := oneRule("skip packets to other hosts", rules.NotToHost(), rules.Accept()), rules.OutGroup.Is(p.Group...)
	t.nat(layout.Prerouting, rules.Prerouting, usualDNAT,
		oneRule("skip other machines' packets to 127.0.0.1", literal(rules.Destination, loopback), rules.Accept()),
		toOtherHosts,
		p.translatePublicPorts(),
		translatePrivatePorts())
	t.nat(layout.Output, rules.Output, usualDNAT,
		toOtherHosts,
		oneRule("skip packets to ::1", toAddr(netip.IPv6Loopback()), rules.Accept()),
		p.translatePublicPorts(),
		oneRule("translate ports for private clients", rules.SendTo(PrivatePortMap, rules.Protocol, rules.DestPort)))
	t.nat(layout.Postrouting, rules.Postrouting, usualSNAT,
		oneRule("use the gateway as the source in place of 127.0.0.1", toContainer, literal(rules.Source, loopback), rules.SendAs(p.Gateway)),
		oneRule("use the gateway as the source for a container's own port", rules.In(HairpinSet, rules.Source, rules.Destination), rules.SendAs(p.Gateway)),
		p.hideNeighbours())
	if p.BridgeMAC == nil {
		return []rules.Table{t.finish()}
	}
	// Drop ICMP redirects to containers. The kernel generates them because bridgeTable makes the host route packets
	// between containers on the same link.
	t.filter("redirects", rules.Output, withIptables, oneRule("drop ICMP redirects to containers", toContainer, rules.IsRedirect(), rules.Drop()))
	return []rules.Table{t.finish(), p.bridgeTable()}
}

// literal matches addresses in p, and restricts the rule to p's IP version. Without that restriction, package rules
// would derive an IPv6 rule from an IPv4 prefix.
func literal(v rules.Value, p netip.Prefix) rules.Expr {
	return slices.Concat(rules.Only(rules.FamilyOf(p.Addr())), v.Within(p))
}

func (p Published) translatePublicPorts() []rules.Rule {
	return slices.Concat(
		oneRule("skip link-local clients", rules.Source.Within(ipv6LinkLocal), rules.Accept()),
		oneRule("translate ports that are published at one address", rules.SendTo(AddressPortMap, rules.Protocol, rules.Destination, rules.DestPort)),
		passLocalResolvers(p.DNS, rules.Accept()),
		oneRule("translate ports that are published at all addresses", rules.SendTo(PublicPortMap, rules.Protocol, rules.DestPort)))
}

func translatePrivatePorts() (list []rules.Rule) {
	for _, p := range publish.PrivateRanges(publish.Both) {
		list = append(list, rule("translate ports for private clients in "+p.String(), literal(rules.Source, p), rules.SendTo(PrivatePortMap, rules.Protocol, rules.DestPort)))
	}
	return list
}

// bridgeTable returns a table that lets containers on the bridge use each other's published ports.
//
// A reply must pass through the host, so that the host can undo the request's NAT. But the bridge would deliver the
// reply directly to the client. The table therefore diverts a container's IPv4 traffic through the host if the
// container publishes a port. IPv6 needs no such table, because it is always routed.
func (p Published) bridgeTable() rules.Table {
	const afterSourceFilter = -300
	ipv4, fromContainer := rules.CarriesIP(), rules.InGroup.Is(p.Group...)
	list := oneRule("drop frames to 127.0.0.1", ipv4, rules.Destination.Within(loopback), rules.Drop())
	if !p.RewriteRefused {
		list = append(list,
			rule("skip frames that the host routes anyway", ipv4, rules.Destination.Outside(cmp.Or(p.BridgeSubnet, anyAddress)), rules.Accept()),
			rule("route frames from containers with published ports through the host", fromContainer, ipv4, rules.In(PublisherSet, rules.Source), rules.TakeIn(p.BridgeMAC)),
			rule("route frames to containers with published ports through the host", fromContainer, ipv4, rules.In(PublisherSet, rules.Destination), rules.TakeIn(p.BridgeMAC)))
	}
	return rules.Table{
		Family: rules.Bridge, IPv4Only: true,
		Sets:   []rules.Set{{Name: PublisherSet, Key: []rules.Type{rules.IPv4Addr}}},
		Chains: []rules.Chain{{Name: layout.Prerouting, Type: rules.Filter, Hook: rules.Prerouting, Priority: afterSourceFilter, Rules: list}},
	}
}

// hideNeighbours returns an SNAT rule for containers that connect to a published port of a neighbour on the same
// bridge. The rule hides the client behind the gateway's address, as Docker does, so that replies return through the
// host's NAT. It is needed only if the kernel refuses to rewrite frames, because bridgeTable cannot divert the replies
// then.
func (p Published) hideNeighbours() []rules.Rule {
	if p.BridgeMAC == nil || !p.RewriteRefused {
		return nil
	}
	fromBridge := rules.InGroup.Is(p.Group...)
	if p.BridgeSubnet.IsValid() {
		fromBridge = inside(p.BridgeSubnet)
	}
	return ipv4Only(rule("use the gateway as the source for a neighbour's published port", fromBridge, translated(), rules.OutGroup.Is(p.Group...), rules.SendAs(p.Gateway)))
}
