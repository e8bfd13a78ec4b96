package noderules

import (
	"fmt"
	"slices"

	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
)

// This file enforces the allow-lists of the forwarded ports on which this node listens. Every packet is checked, in both
// directions, so removing a client from a list cuts its open connections. Their conntrack entries must stay: without its
// entry, a container's next packet would open an outgoing connection, and the client's packets would pass as replies.
//
// These rules leave out the host's own programs and the sources in the cluster. checkListenerPackets drops packets that
// forge such a source. forwardvisitors.go decides on the containers at a public port.

// dropUnlistedRequests returns rules that drop the packets of clients that a port's allow-list does not name. The rules
// must run before destination NAT, which replaces the port.
func (b *builder) dropUnlistedRequests() (list []rules.Rule) {
	for i, l := range b.Forwards.Spec.Listeners {
		if !l.Restricted {
			continue
		}
		drop := append(b.passOtherDestinations(), rule("drop clients that are not in allow-from", request(), notIn("lo"), b.notInCluster(rules.Source), deny()))
		list = append(list, rule("check unlisted clients of "+l.Ports.String(), toPorts(l.Ports), rules.NotIn(b.listenerClients(i), rules.Source), b.exceptGuests(l, rules.InName), b.ip.jumpIPv4("unlisted-clients", drop...)))
	}
	return ipv4Only(list...)
}

// dropUnlistedReplies returns rules that drop the packets to clients that a port's allow-list no longer names. The rules
// must run after source NAT, which restores the port that the client has dialled.
func (b *builder) dropUnlistedReplies() (list []rules.Rule) {
	for i, l := range b.Forwards.Spec.Listeners {
		if !l.Restricted {
			continue
		}
		unlisted := slices.Concat(rules.NotIn(b.listenerClients(i), rules.Destination), b.notInCluster(rules.Destination), b.exceptGuests(l, rules.OutName))
		list = append(list, rule("drop replies to clients that are not in allow-from of "+l.Ports.String(), fromListenerPorts(l), ofListener(), reply(), unlisted, notOut("lo"), deny()))
	}
	return ipv4Only(list...)
}

// exceptGuests leaves out the host's guests, if the port does not judge them by their own addresses.
func (b *builder) exceptGuests(l portforward.Listener, ifname rules.Value) rules.Expr {
	if l.Containers == nil {
		return nil
	}
	return rules.In(b.listenerUplinks(), ifname)
}

// listenerClients declares the set that holds the allow-list of Spec.Listeners[index], and returns its name.
func (b *builder) listenerClients(index int) string {
	return b.ip.rangeSet(fmt.Sprint("listener-clients", index), mergedSpans(b.Forwards.Spec.Listeners[index].Clients...))
}

// fromListenerPorts is the counterpart of toPorts for replies.
func fromListenerPorts(l portforward.Listener) rules.Expr {
	var at rules.Expr
	if l.Ports.Host.IsValid() {
		at = fromAddr(l.Ports.Host)
	}
	return slices.Concat(at, rules.Protocol.Is(l.Ports.Protocol), rules.SourcePort.Between(l.Ports.HostPort, l.Ports.Count))
}
