package noderules

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// This file allows cluster traffic on managed bridges, which are the Docker bridges that Stellar has created. Docker's
// own rules drop packets that are routed to or between its bridges. Stellar therefore marks the allowed packets in
// nftables, and an iptables rule accepts marked packets.
//
// If Stellar's nftables table is missing, nothing is marked. Docker's restrictions then apply again, even if somebody
// restores a saved copy of the iptables rules.

const (
	// DockerDefaultBridge is the name of Docker's default bridge.
	DockerDefaultBridge = "docker0"
	// DockerBridgePrefix is the name prefix of the bridges that Docker creates for user-defined networks.
	DockerBridgePrefix = "br-"

	bridgeSet  = "bridges"   // The names of Docker.Bridges.
	passageSet = "passages"  // The names of Docker.Bridges and Docker.Uplinks.
	noGuestSet = "no-guests" // Docker.NoGuests.

	customBridgeSet = "custom-bridges" // Docker.CustomBridges.
)

// Docker describes the Docker bridges of a host. A managed bridge that is not in Bridges
// is orphaned: its network is gone, and it is cut off from the cluster.
type Docker struct {
	Bridges []DockerBridge
	Leases  []Lease
	Uplinks []string // The interfaces through which other machines may reach the bridges.
	// NoGuests lists the Stellar networks that refuse connections from guests. A guest is a container on a Docker
	// bridge that Stellar does not manage, such as docker0.
	NoGuests []netip.Prefix
	// CustomBridges lists Docker's bridges whose names are neither DockerDefaultBridge nor begin with DockerBridgePrefix.
	CustomBridges []string
}

// DockerBridge is a Docker bridge that belongs to a named network.
type DockerBridge struct {
	Name string
	// Pool is the range from which Docker assigns addresses. Its first address is the bridge's gateway.
	Pool netip.Prefix
	// Prefixes lists the network's prefixes, beginning with the prefix that contains Pool.
	Prefixes []netip.Prefix
}

// Lease is the Stellar address of a container on a DockerBridge.
type Lease struct {
	Addr       netip.Addr
	DockerAddr netip.Addr // The address that Docker has assigned to the container.
	Port       string     // The container's host-side interface.
	// NoDefaultRoute is true if the container's default route does not lead to this bridge.
	NoDefaultRoute bool
}

func approve() rules.Expr { return rules.SetMarkBit(layout.ApprovedMark, true) }

// translatedToPort matches connections to published ports, which it recognises by their destination NAT. Connections to
// a Docker container's Stellar address have destination NAT too, so it excludes them by their conntrack label.
func translatedToPort() rules.Expr {
	return slices.Concat(translated(), rules.LacksLabel(layout.LeaseLabel))
}

// toPublishedPort matches connections to published ports. Unlike translatedToPort, it works on kernels without
// conntrack labels.
//
// It matches packets that have destination NAT but lack layout.ApprovedMark. The second condition excludes connections to a
// Docker container's Stellar address, which are translated too. Use it only after checkDockerBridges, because that
// check sets the mark.
func toPublishedPort() rules.Expr {
	return slices.Concat(translated(), rules.LacksMarkBit(layout.ApprovedMark))
}

func (b *builder) bridgeNames() (names []string) {
	for _, bridge := range b.bridges {
		names = append(names, bridge.Name)
	}
	return names
}

func (b *builder) pools() (pools []netip.Prefix) {
	for _, bridge := range b.bridges {
		pools = append(pools, bridge.Pool)
	}
	return pools
}

// isBridgeOrUplink matches if an interface is a managed bridge or an uplink.
func (b *builder) isBridgeOrUplink(ifname rules.Value) rules.Expr {
	return rules.In(passageSet, ifname)
}

// checkDockerBridges sets layout.ApprovedMark on the packets between a managed bridge and the rest of the cluster. It also drops
// spoofed packets from such a bridge, and implements Docker.NoGuests.
func (b *builder) checkDockerBridges() []rules.Rule {
	if b.Docker == nil {
		return nil
	}
	b.ip.interfaceSet(bridgeSet, b.bridgeNames())
	b.ip.interfaceSet(passageSet, slices.Concat(b.bridgeNames(), b.Docker.Uplinks))
	closed := b.ip.rangeSet(noGuestSet, mergedSpans(b.Docker.NoGuests...))
	guestRequest := slices.Concat(rules.NotIn(passageSet, rules.InName), request(), rules.In(closed, rules.Destination))
	list := []rules.Rule{
		rule("check packets from managed bridges", b.fromManagedBridge(), rules.Goto(b.fromBridgeChain())),
		rule("pass connections to published ports", translatedToPort(), rules.Return()),
		rule("approve packets from containers to managed bridges", b.toManagedBridge(), fromContainers(), rules.Goto(b.approveChain())),
		rule("approve packets from uplinks to managed bridges", b.toManagedBridge(), b.isBridgeOrUplink(rules.InName), rules.Goto(b.approveChain())),
		rule("drop requests to leases from other interfaces", rules.HasLabel(layout.LeaseLabel), request(), deny()),
		rule("drop requests from Docker's default bridge to closed networks", in(DockerDefaultBridge), guestRequest, deny()),
		rule("drop requests from Docker's other bridges to closed networks", rules.InName.HasPrefix(DockerBridgePrefix), guestRequest, deny()),
	}
	if len(b.Docker.CustomBridges) > 0 {
		list = append(list, rule("drop requests from custom-named Docker bridges to closed networks", rules.In(b.customBridges(), rules.InName), guestRequest, deny()))
	}
	return oneRule("check the traffic of Docker's bridges", b.ip.jumpIPv4("docker", list...))
}

func (b *builder) customBridges() string {
	return b.ip.interfaceSet(customBridgeSet, b.Docker.CustomBridges)
}

// notFromDocker matches packets that do not come from one of Docker's bridges. b.Docker must not be nil.
func (b *builder) notFromDocker() rules.Expr {
	match := slices.Concat(rules.InName.LacksPrefix(DockerBridgePrefix), notIn(DockerDefaultBridge))
	if len(b.Docker.CustomBridges) > 0 {
		match = slices.Concat(match, rules.NotIn(b.customBridges(), rules.InName))
	}
	return match
}

// fromBridgeChain checks the packets from managed and orphaned bridges. With br_netfilter it also sees the frames that
// stay inside a bridge, and leaves those to Docker.
func (b *builder) fromBridgeChain() string {
	var routed, bridged []rules.Rule
	for _, bridge := range b.bridges {
		routed = append(routed, rule("check packets that leave "+bridge.Name, rules.Source.Within(bridge.Pool), in(bridge.Name), notOut(bridge.Name), rules.Goto(b.leavingBridgeChain())))
		bridged = append(bridged, rule("pass packets that stay inside "+bridge.Name, in(bridge.Name), out(bridge.Name), rules.Return()))
	}
	return b.ip.ipv4Chain("from-bridge", append(slices.Concat(routed, bridged),
		rule("drop packets with a source outside the bridge's pool", rules.In(bridgeSet, rules.InName), deny()),
		rule("pass packets inside an orphaned bridge", b.toManagedBridge(), rules.NotIn(bridgeSet, rules.OutName), rules.Return()),
		rule("pass connections to published ports", translatedToPort(), rules.Return()),
		rule("drop packets from an orphaned bridge to the cluster", b.inCluster(rules.Destination), deny()))...)
}

// leavingBridgeChain declares the chain for packets that leave a Docker bridge. The chain sets layout.ApprovedMark on replies
// and on packets addressed to the cluster. Connections to the outside are left to Docker's rules.
func (b *builder) leavingBridgeChain() string {
	return b.ip.ipv4Chain("leaving-bridge",
		rule("pass connections to published ports", translatedToPort(), rules.Return()),
		rule("approve packets to the cluster", b.inCluster(rules.Destination), rules.Goto(b.approveChain())),
		rule("approve replies", reply(), rules.Goto(b.approveChain())))
}

func (b *builder) approveChain() string {
	return b.ip.ipv4Chain("approve",
		rule("mark packets to managed bridges and uplinks for iptables", b.isBridgeOrUplink(rules.OutName), approve(), rules.Return()),
		rule("mark packets to containers for iptables", toContainers(), approve()))
}

// unmarkApproved returns rules that clear layout.ApprovedMark on packets from or to a managed bridge. All other packets keep
// the bit, because another program may use it for its own purposes.
func (b *builder) unmarkApproved() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	unmark := rules.SetMarkBit(layout.ApprovedMark, false)
	return ipv4Only(
		rule("skip packets without the mark for iptables", rules.LacksMarkBit(layout.ApprovedMark), rules.Return()),
		rule("remove the mark from packets from managed bridges", b.fromManagedBridge(), unmark, rules.Return()),
		rule("remove the mark from packets to managed bridges", b.toManagedBridge(), unmark))
}

// protectDockerGateways returns rules that block connections from other machines to the gateway and broadcast
// addresses of Stellar's Docker bridges. The rules run in the input hook. They also run before destination NAT, which
// could otherwise divert such a connection to a published port.
func (b *builder) protectDockerGateways() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	var gateways []netip.Addr
	for _, bridge := range b.bridges {
		gateways = append(gateways, bridge.Pool.Addr())
		if broadcast := netipx.PrefixLastIP(bridge.Prefixes[0]); bridge.Pool.Contains(broadcast) {
			gateways = append(gateways, broadcast)
		}
	}
	toGateway := slices.Concat(nearby(rules.Destination, b.pools()...), rules.In(b.ip.addressSet("gateways", gateways), rules.Destination))
	return ipv4Only(rule("drop other machines' requests to a managed bridge's gateway", toGateway, rules.NotIn(bridgeSet, rules.InName), b.isBridgeOrUplink(rules.InName), request(), deny()))
}
