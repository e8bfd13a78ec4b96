package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
)

// This file builds the rules for an exit node. Its clients are other nodes, which send the internet traffic of their
// networks with an exit from their transit addresses; see package exitroute.

// azureHostService is a public address at which Azure offers each machine its configuration, as other providers do at
// a link-local address.
var azureHostService = netip.MustParsePrefix("168.63.129.16/32")

func (f Forwards) servesExit() bool { return len(f.Spec.Exit.Clients) > 0 }

// ofExitClient matches the connections that this node forwards to the internet for another node.
func ofExitClient() rules.Expr { return rules.HasLabel(portforward.ExitClientLabel) }

func (b *builder) exitClients() string {
	return b.ip.addressSet("exit-clients", b.Forwards.Spec.Exit.Clients)
}

// nonPublic declares the set of the destinations to which an exit node forwards nothing, and returns the set's name.
func (b *builder) nonPublic() string {
	ranges := slices.DeleteFunc(exitroute.NonPublic(), func(p netip.Prefix) bool { return p.Addr().Is6() })
	ranges = append(ranges, azureHostService)
	return b.ip.rangeSet("non-public", mergedSpans(slices.Concat(ranges, b.clusterPrefixes())...))
}

// admitExitRequests labels the clients' requests to the internet, and drops their other requests. It runs before
// destination NAT, which would hide that a request is for a published port of this host. Requests to this node's
// transit address belong to forwarded ports.
func (b *builder) admitExitRequests() []rules.Rule {
	if !b.Forwards.servesExit() {
		return nil
	}
	fromClient := slices.Concat(in(b.Tunnel), rules.In(b.exitClients(), rules.Source), request())
	return oneRule("check requests to this exit node", fromClient, rules.Destination.Not(b.Forwards.Host.Transit.AsSlice()...), b.ip.jumpIPv4("exit-requests",
		rule("drop requests to this host", rules.ToHost(), deny()),
		rule("drop requests to private ranges", rules.In(b.nonPublic(), rules.Destination), deny()),
		rule("label requests to the internet", rules.SetLabel(portforward.ExitClientLabel))))
}

// protectHostFromExitClients drops the clients' packets to the broadcast addresses of this host's links.
func (b *builder) protectHostFromExitClients() []rules.Rule {
	if !b.Forwards.servesExit() {
		return nil
	}
	return ipv4Only(rule("drop exit traffic to this host", ofExitClient(), deny()))
}

// checkExitTraffic accepts the labelled connections between the tunnel and an uplink. It drops the other requests from
// the cluster to the internet, which would leave with a private source address.
func (b *builder) checkExitTraffic() []rules.Rule {
	if !b.Forwards.servesExit() {
		return nil
	}
	clients, uplinks := b.exitClients(), b.listenerUplinks()
	toUplink := slices.Concat(rules.In(uplinks, rules.OutName), notOut(b.Tunnel))
	labelled := b.ip.ipv4Chain("exit-forward",
		rule("drop connections that another program has redirected", translated(), deny()),
		rule("accept requests from the tunnel to an uplink", in(b.Tunnel), rules.In(clients, rules.Source), toUplink, rules.Accept()),
		rule("accept replies into the tunnel", reply(), rules.In(clients, rules.Destination), out(b.Tunnel), rules.Accept()),
		rule("drop all other exit traffic", deny()))
	clusterToInternet := slices.Concat(rules.Destination.Outside(b.Range), in(b.Tunnel), b.inCluster(rules.Source), rules.NotIn(b.nonPublic(), rules.Destination))
	return ipv4Only(
		rule("check exit traffic", ofExitClient(), rules.Goto(labelled)),
		rule("check other packets from the cluster to the internet", clusterToInternet, b.ip.jumpIPv4("exit-others",
			rule("pass replies", reply(), rules.Return()),
			rule("drop requests of networks without this exit", deny()))))
}

func (b *builder) clampExitTraffic() []rules.Rule {
	if !b.Forwards.servesExit() {
		return nil
	}
	return ipv4Only(rule("clamp the MSS of exit traffic", ofExitClient(), rules.ClampMSS()))
}

func (b *builder) masqueradeExitTraffic() []rules.Rule {
	if !b.Forwards.servesExit() {
		return nil
	}
	return ipv4Only(rule("masquerade exit traffic", ofExitClient(), rules.Masquerade()))
}
