package noderules

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
)

// This file blocks containers' access to the ports of Stellar's agents, on this node and on other nodes.

const (
	agentSet     = "nodes"          // The IPv4 entries of Node.Agents.
	agentPortSet = "node-ports"     // The ports that Node.Agents lists for unknown addresses.
	nodeAddrSet  = "node-addresses" // Node.NodeAddrs.

	chainAgent = "agent"

	// containerDSCP is the DSCP value that identifies a packet as coming from a container, even after masquerading. It
	// is set on TCP packets whose destination port is used by any agent, and by metricsOnlyChain. RFC 2474 reserves the
	// value for local use.
	containerDSCP = 0b101011
)

func (b *builder) nodeAddrs() string { return b.ip.addressSet(nodeAddrSet, b.NodeAddrs) }

func (b *builder) notNode(addr rules.Value) rules.Expr { return rules.NotIn(b.nodeAddrs(), addr) }

func (b *builder) agentChain() string { return b.ip.chain(chainAgent, dropAgentPorts(b.AgentPorts)...) }

// protectHost returns rules that block connections from any container in the cluster to this node's agent. The rules
// also drop DNS queries from outside the cluster.
func (b *builder) protectHost() []rules.Rule {
	list := []rules.Rule{
		rule("check packets from this node's containers", fromContainers(), rules.Goto(b.agentChain())),
		rule("check packets from other nodes' containers", rules.Source.Within(b.Range), notIn("lo"), b.notNode(rules.Source), rules.Goto(b.agentChain())),
	}
	if len(b.AgentPorts) > 0 {
		list = append(list, fromMasqueradedContainers())
	}
	for _, port := range b.dnsInputPorts() {
		list = append(list, dropForeignQueries(b.Gateway, port)...)
	}
	return list
}

// protectHostFromNetworks extends protectHost to named networks, which have their own gateway and may lie outside the cluster's range.
func (b *builder) protectHostFromNetworks() (list []rules.Rule) {
	if !b.isolated {
		return nil
	}
	if !b.routed() {
		list = dropForeignQueries(b.NamedGateway, dnsPort)
	}
	return append(list, rule("check packets from containers of any network", notIn("lo"), b.inCluster(rules.Source), b.notNode(rules.Source), rules.Jump(b.agentChain())))
}

func fromMasqueradedContainers() rules.Rule {
	return rule("check packets that other nodes have tagged as their containers'", rules.HasDSCP(containerDSCP), notIn("lo"), rules.Goto(chainAgent))
}

// dropAgentPorts returns rules that drop TCP packets to the given addresses and ports. An unspecified address matches
// every IPv4 and IPv6 address.
func dropAgentPorts(agents []netip.AddrPort) (list []rules.Rule) {
	for _, p := range agents {
		var at rules.Expr
		if addr := p.Addr().Unmap(); !addr.IsUnspecified() {
			at = rules.Destination.Within(single(addr))
		}
		list = append(list, rule("drop containers' packets to an agent's port", toPort(unix.IPPROTO_TCP, p.Port()), at, deny()))
	}
	return list
}

// protectOtherAgents returns rules that keep this node's containers from connecting to the agents of other nodes.
func (b *builder) protectOtherAgents() []rules.Rule {
	check := rules.Jump(b.otherAgentsChain())
	return append(oneRule("keep containers from other nodes' agents", fromContainers(), check), b.unlessToManagedBridge("keep managed bridges from other nodes' agents", b.fromManagedBridge(), check)...)
}

// otherAgentsChain declares a chain that blocks connections from local containers to other nodes' agents. The check
// runs on the sending node, because masquerading hides the container's address from the receiver.
//
// The chain drops packets to the agents' known addresses, but an agent may have other addresses too. So if a packet
// merely has an agent's port number, the chain tags it with containerDSCP. If the packet does arrive at an agent, that
// node sees the tag and drops it.
func (b *builder) otherAgentsChain() string {
	agents := b.ip.set(rules.Set{Name: agentSet, Key: []rules.Type{rules.IPv4Addr, rules.Port}})
	ports := b.ip.set(rules.Set{Name: agentPortSet, Key: []rules.Type{rules.Port}})
	for _, p := range slices.DeleteFunc(slices.Clone(b.Agents), isIPv6) {
		agents[rules.Key(p.Addr().Unmap().AsSlice(), bigEndian(p.Port()))] = ""
		if p.Addr().IsUnspecified() {
			ports[string(bigEndian(p.Port()))] = ""
		}
	}
	list := []rules.Rule{
		rule("pass packets to containers", toContainers(), rules.Return()),
		rule("drop packets to other nodes' agents", rules.IsTCP(), rules.In(agentSet, rules.Destination, rules.DestPort), deny()),
	}
	if !b.RewriteRefused {
		list = append(list, rule("tag packets to an agent's port number, so that an agent's node drops them", rules.IsTCP(), rules.In(agentPortSet, rules.DestPort), rules.SetDSCP(containerDSCP)))
	}
	if b.ClusterIPv6 { // agentSet cannot hold these addresses, because its IPv6 counterpart is derived from its IPv4 elements.
		list = append(list, dropAgentPorts(ipv6Among(b.Agents))...)
	}
	return b.ip.chain("other-agents", list...)
}

func isIPv6(p netip.AddrPort) bool { return p.Addr().Unmap().Is6() }

func ipv6Among(all []netip.AddrPort) []netip.AddrPort {
	return slices.DeleteFunc(slices.Clone(all), func(p netip.AddrPort) bool { return !isIPv6(p) })
}
