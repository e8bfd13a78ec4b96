package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/linux/uplinks"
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

	// approvedMark is the bit of the packet mark that iptables accepts. It is removed right after iptables' forward chain.
	approvedMark = 1 << 26
	// leaseLabel is the conntrack label for connections that were addressed to a Docker container's Stellar address
	// (Lease.Addr). The label numbers above it are reserved for package uplinks.
	leaseLabel = 127 - uplinks.MaxSourceRoutes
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

func approve() rules.Expr { return rules.SetMarkBit(approvedMark, true) }

// translatedToPort matches connections to published ports, which it recognises by their destination NAT. Connections to
// a Docker container's Stellar address have destination NAT too, so it excludes them by their conntrack label.
func translatedToPort() rules.Expr { return slices.Concat(translated(), rules.LacksLabel(leaseLabel)) }

// toPublishedPort matches connections to published ports. Unlike translatedToPort, it works on kernels without
// conntrack labels.
//
// It matches packets that have destination NAT but lack approvedMark. The second condition excludes connections to a
// Docker container's Stellar address, which are translated too. Use it only after checkDockerBridges, because that
// check sets the mark.
func toPublishedPort() rules.Expr {
	return slices.Concat(translated(), rules.LacksMarkBit(approvedMark))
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

// checkDockerBridges sets approvedMark on the packets between a managed bridge and the rest of the cluster. It also drops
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
		rule("from a bridge", b.fromManagedBridge(), rules.Goto(b.fromBridgeChain())),
		rule("published ports", translatedToPort(), rules.Return()),
		rule("from containers to a bridge", b.toManagedBridge(), fromContainers(), rules.Goto(b.approveChain())),
		rule("from uplinks to a bridge", b.toManagedBridge(), b.isBridgeOrUplink(rules.InName), rules.Goto(b.approveChain())),
		rule("from other interfaces to a lease", rules.HasLabel(leaseLabel), request(), deny()),
		rule("from Docker's default bridge", in(DockerDefaultBridge), guestRequest, deny()),
		rule("from Docker's other networks", rules.InName.HasPrefix(DockerBridgePrefix), guestRequest, deny()),
	}
	if len(b.Docker.CustomBridges) > 0 {
		list = append(list, rule("from Docker's bridges with custom names", rules.In(b.customBridges(), rules.InName), guestRequest, deny()))
	}
	return oneRule("Docker's bridges", b.ip.jumpIPv4("docker", list...))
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
		routed = append(routed, rule("own addresses of "+bridge.Name, rules.Source.Within(bridge.Pool), in(bridge.Name), notOut(bridge.Name), rules.Goto(b.leavingBridgeChain())))
		bridged = append(bridged, rule("inside "+bridge.Name, in(bridge.Name), out(bridge.Name), rules.Return()))
	}
	return b.ip.ipv4Chain("from-bridge", append(slices.Concat(routed, bridged),
		rule("other sources", rules.In(bridgeSet, rules.InName), deny()),
		rule("inside a bridge of no network", b.toManagedBridge(), rules.NotIn(bridgeSet, rules.OutName), rules.Return()),
		rule("published ports", translatedToPort(), rules.Return()),
		rule("from a bridge of no network", b.inCluster(rules.Destination), deny()))...)
}

// leavingBridgeChain declares the chain for packets that leave a Docker bridge. The chain sets approvedMark on replies
// and on packets addressed to the cluster. Connections to the outside are left to Docker's rules.
func (b *builder) leavingBridgeChain() string {
	return b.ip.ipv4Chain("leaving-bridge",
		rule("published ports", translatedToPort(), rules.Return()),
		rule("to the cluster", b.inCluster(rules.Destination), rules.Goto(b.approveChain())),
		rule("replies", reply(), rules.Goto(b.approveChain())))
}

func (b *builder) approveChain() string {
	return b.ip.ipv4Chain("approve",
		rule("to bridges and uplinks", b.isBridgeOrUplink(rules.OutName), approve(), rules.Return()),
		rule("to containers", toContainers(), approve()))
}

// unmarkApproved returns rules that clear approvedMark on packets from or to a managed bridge. All other packets keep
// the bit, because another program may use it for its own purposes.
func (b *builder) unmarkApproved() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	unmark := rules.SetMarkBit(approvedMark, false)
	return ipv4Only(
		rule("not approved", rules.LacksMarkBit(approvedMark), rules.Return()),
		rule("approved from a bridge", b.fromManagedBridge(), unmark, rules.Return()),
		rule("approved to a bridge", b.toManagedBridge(), unmark))
}

// protectDockerGateways returns rules that block connections from other machines to the gateway addresses of Stellar's
// Docker bridges. The rules run in the input hook. They also run before destination NAT, which could otherwise divert
// such a connection to a published port.
func (b *builder) protectDockerGateways() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	var gateways []netip.Addr
	for _, pool := range b.pools() {
		gateways = append(gateways, pool.Addr())
	}
	toGateway := slices.Concat(nearby(rules.Destination, b.pools()...), rules.In(b.ip.addressSet("gateways", gateways), rules.Destination))
	return ipv4Only(rule("a bridge's gateway is for this machine", toGateway, rules.NotIn(bridgeSet, rules.InName), b.isBridgeOrUplink(rules.InName), request(), deny()))
}
