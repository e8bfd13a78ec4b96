package noderules

import (
	"net"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"stellar.io/stellar/internal/linux/rules"
)

// The tunnel reaches another node behind its NAT and its provider's firewall, and so leads to all ports of that host.
// This file keeps containers and other guests from the other nodes' own addresses, except for their metrics.
//
// Only the sender's node can tell a masqueraded container from its host, and only the receiver knows where it serves
// metrics. So the sender tags a container's TCP requests with containerDSCP, and the receiver decides on them.

const (
	otherHostSet   = "other-hosts"
	foreignLinkSet = "foreign-links" // Node.ForeignLinks.
)

// ForeignLink is an interface that another program, such as Docker, has given to a container in a Stellar network. It
// usually has the container's default route, and therefore carries the packets to other nodes' own addresses.
type ForeignLink struct {
	Ingress string           // The host's interface on which the packets arrive: a bridge, or else the veth's host end.
	MAC     net.HardwareAddr // The address of the container's end.
}

// fromForeignLink matches the packets from Node.ForeignLinks.
func (b *builder) fromForeignLink() rules.Expr {
	links := b.ip.set(rules.Set{Name: foreignLinkSet, Key: []rules.Type{rules.Ifname, rules.EtherAddr}})
	for _, l := range b.ForeignLinks {
		links[rules.Key(rules.Name(l.Ingress), l.MAC)] = ""
	}
	return slices.Concat(rules.FromEthernet(), rules.In(foreignLinkSet, rules.InName, etherSource))
}

// protectOtherHosts returns a rule that checks the packets to the other nodes' own addresses. On a plain path, a
// container whose way out is Stellar's interface reaches them, as it reaches any machine of the LAN.
func (b *builder) protectOtherHosts() []rules.Rule {
	hosts := b.otherHosts()
	if len(hosts) == 0 {
		return nil
	}
	metricsOnly := rules.Goto(b.metricsOnlyChain())
	list := []rules.Rule{
		rule("pass replies", reply(), rules.Return()),
		rule("pass translated connections", translated(), rules.Return()),
		rule("limit secondary endpoints to the metrics", b.fromSecondary(), metricsOnly),
		rule("limit the foreign interfaces of this node's containers to the metrics", rules.Only(rules.IPv4), b.fromForeignLink(), metricsOnly),
	}
	if b.Tunnel != "" {
		list = append(list,
			rule("pass packets on a plain path", notOut(b.Tunnel), rules.Return()),
			rule("pass packets from peers and WireGuard clients", in(b.Tunnel), rules.Return()),
			rule("limit this node's containers to the metrics", fromContainers(), metricsOnly),
			rule("limit managed bridges to the metrics", rules.Only(rules.IPv4), b.fromManagedBridge(), metricsOnly),
			rule("drop requests from outside Stellar's networks", deny()))
	}
	return oneRule("check packets to other nodes' own addresses", rules.In(b.ip.addressSet(otherHostSet, hosts), rules.Destination), rules.Jump(b.ip.chain("to-nodes", list...)))
}

// metricsOnlyChain declares a chain that tags the packets which may be for a node's metrics, and drops all others. A
// host that cannot tag packets drops them all.
func (b *builder) metricsOnlyChain() string {
	var list []rules.Rule
	if !b.RewriteRefused {
		list = oneRule("tag TCP, so that the node drops it unless it is for the metrics", rules.IsTCP(), rules.In(b.nodeAddrs(), rules.Destination), rules.SetDSCP(containerDSCP), rules.Return())
	}
	return b.ip.chain("metrics-only", append(list, rule("drop other requests to a node", deny()))...)
}

// dropTaggedRequests is the receiver's part of protectOtherHosts. It precedes destination NAT, and so covers published
// and forwarded ports too.
func (b *builder) dropTaggedRequests() []rules.Rule {
	chain := b.ip.chain("tagged", append(b.passMetrics(), rule("drop the requests of other nodes' containers", deny()))...)
	return oneRule("check tagged packets to this node's own address", toAddr(b.ownAddr()), rules.HasDSCP(containerDSCP), rules.Jump(chain))
}

// ownAddr returns the address that this node has in the NodeAddrs of the other nodes.
func (h Host) ownAddr() netip.Addr {
	if h.routed() {
		return h.Subnet.Addr()
	}
	return h.Gateway
}

// otherHosts returns the addresses in the cluster at which the other nodes' hosts receive packets. Besides
// Node.NodeAddrs, these are the first and the last address of each subnet, which may be broadcast addresses.
func (b *builder) otherHosts() []netip.Addr {
	hosts := slices.Clone(b.NodeAddrs)
	var subnets []netip.Prefix
	for _, addr := range b.NodeAddrs {
		subnets = append(subnets, netip.PrefixFrom(addr, b.Subnet.Bits()).Masked())
	}
	// After a reboot without a leader, the saved routes may lead to a node that Node.NodeAddrs lacks. Its attach mode is
	// then unknown, so assume that it has a bridge.
	for _, subnet := range b.TunnelTo {
		if b.isDefaultSubnet(subnet) && !slices.Contains(subnets, subnet) {
			hosts, subnets = append(hosts, subnet.Addr().Next()), append(subnets, subnet)
		}
	}
	for _, subnet := range subnets {
		hosts = append(hosts, subnet.Addr(), netipx.PrefixLastIP(subnet))
	}
	return hosts
}

// isDefaultSubnet reports whether a node's subnet belongs to the default network.
func (b *builder) isDefaultSubnet(subnet netip.Prefix) bool {
	isNamed := slices.ContainsFunc(b.Networks.Named, func(w Network) bool { return w.Prefix.Overlaps(subnet) })
	return subnet.Bits() == b.Subnet.Bits() && b.Range.Overlaps(subnet) && !isNamed
}
