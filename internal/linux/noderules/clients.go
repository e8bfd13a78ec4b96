package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// This file has the rules for WireGuard clients, which are the users' laptops and phones. A client has an address in the
// subnet of the node to which its tunnel leads.

const otherClientSet = "other-clients" // Node.OtherClients.

func (b *builder) otherClients() string { return b.ip.addressSet(otherClientSet, b.OtherClients) }

// confineClients keeps WireGuard clients from destinations outside the cluster, such as the host's LAN.
func (b *builder) confineClients() []rules.Rule {
	if b.Tunnel == "" {
		return nil
	}
	list := oneRule("pass connections to the host's ports", translated(), rules.Return())
	if outside := b.outsideRange(); len(outside) > 0 {
		set := b.ip.rangeSet(outsideSet, spansOf(outside...))
		list = append(list, rule("pass packets to networks outside the range", rules.In(set, rules.Destination), rules.Return()))
	}
	chain := b.ip.chain(layout.Clients, append(list, rule("drop WireGuard clients' packets to destinations outside the cluster", deny()))...)
	return oneRule("check WireGuard clients' packets that leave the cluster's range", rules.Source.Within(b.Subnet), rules.Destination.Outside(b.Range), in(b.Tunnel), rules.Jump(chain))
}

// protectClients returns rules that let only nodes and other clients connect to a WireGuard client.
//
// The client's node decides. But it would take a masqueraded guest for its host, so the guest's node drops those requests.
func (b *builder) protectClients() (list []rules.Rule) {
	if len(b.OtherClients) > 0 {
		list = ipv4Only(rule("drop guests' requests to other nodes' WireGuard clients", rules.In(b.otherClients(), rules.Destination), b.notInCluster(rules.Source), notIn(b.Tunnel), request(), deny()))
	}
	if b.Tunnel == "" {
		return list
	}
	var hosts []netip.Addr
	for _, agent := range slices.DeleteFunc(slices.Clone(b.Agents), isIPv6) {
		if addr := agent.Addr().Unmap(); !addr.IsUnspecified() {
			hosts = append(hosts, addr)
		}
	}
	check := b.ip.jumpIPv4("to-clients", slices.Concat(
		oneRule("pass replies", reply(), rules.Return()),
		b.passNodesAndClients(),
		oneRule("pass nodes on a plain path", rules.In(b.ip.addressSet("node-hosts", hosts), rules.Source), rules.Return()),
		oneRule("drop other requests to WireGuard clients", deny()))...)
	return append(list, rule("check packets to this node's WireGuard clients", rules.Destination.Within(b.Subnet), out(b.Tunnel), check))
}

// passNodesAndClients returns rules that pass the sources in the cluster that are not containers.
func (b *builder) passNodesAndClients() []rules.Rule {
	list := []rules.Rule{
		rule("pass other nodes", rules.In(b.nodeAddrs(), rules.Source), rules.Return()),
		rule("pass other nodes' WireGuard clients", rules.In(b.otherClients(), rules.Source), rules.Return()),
	}
	if b.Tunnel != "" {
		list = append(list, rule("pass this node's WireGuard clients", rules.Source.Within(b.Subnet), in(b.Tunnel), rules.Return()))
	}
	return list
}
