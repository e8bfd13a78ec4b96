package noderules

import (
	"net"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"stellar.io/stellar/internal/linux/rules"
)

// The tunnel reaches another node behind its NAT and its provider's firewall. Docker, podman and libvirt masquerade
// their guests, so that node would take each of them for this host, and give it every published port. Only this node
// can tell them apart. This file keeps them from the other nodes' own addresses.

const (
	tunnelledHostSet = "tunnelled-hosts"
	foreignLinkSet   = "foreign-links" // Node.ForeignLinks.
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

// protectTunnelledHosts returns a rule that admits only the members of Stellar's networks to the own addresses of the
// nodes behind the tunnel. Forwarded ports stay open to every client. IPv6 needs no such rule, because dropPlainIPv6
// blocks all outside sources.
func (b *builder) protectTunnelledHosts() []rules.Rule {
	hosts := b.tunnelledHosts()
	if b.Tunnel == "" || len(hosts) == 0 {
		return nil
	}
	toHost := slices.Concat(rules.In(b.ip.addressSet(tunnelledHostSet, hosts), rules.Destination), out(b.Tunnel))
	return oneRule("check packets to other nodes' own addresses", toHost, b.ip.jumpIPv4("to-nodes",
		rule("pass packets from this node's containers", fromContainers(), rules.Return()),
		rule("pass packets from managed bridges", b.fromManagedBridge(), rules.Return()),
		rule("pass packets from peers and WireGuard clients", in(b.Tunnel), rules.Return()),
		rule("pass replies", reply(), rules.Return()),
		rule("pass translated connections", translated(), rules.Return()),
		rule("pass packets from the foreign interfaces of this node's containers", b.fromForeignLink(), rules.Return()),
		rule("drop requests from outside Stellar's networks", deny())))
}

// tunnelledHosts returns the addresses at which the other nodes' hosts receive packets from the tunnel. Besides
// Node.NodeAddrs, these are the first and the last address of each subnet, which may be broadcast addresses.
func (b *builder) tunnelledHosts() []netip.Addr {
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
