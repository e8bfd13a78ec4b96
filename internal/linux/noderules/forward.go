package noderules

import (
	"fmt"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
)

// A forwarded port involves two nodes: the listener, which clients connect to, and the node that runs the container.
// This file has the rules that are common to both. Package portforward explains the design. Forwarded ports serve only
// IPv4 clients.

// Forwards is this node's port forwarding configuration. It covers the ports on which the node listens, and the ports
// that other nodes forward to its containers.
type Forwards struct {
	Spec portforward.Spec
	Host portforward.Host
}

func (f Forwards) listens() bool    { return len(f.Spec.Listeners) > 0 }
func (f Forwards) hasTargets() bool { return len(f.Spec.Targets) > 0 }
func (f Forwards) active() bool     { return f.listens() || f.hasTargets() }

func (f Forwards) bridgedDeliveries() []portforward.Delivery {
	return portforward.BridgedDeliveries(f.Spec)
}

// ofListener matches connections to the forwarded ports on which this node listens. ofTarget matches connections that
// another node has forwarded to this node.
func ofListener() rules.Expr { return rules.HasLabel(publish.ListenerLabel) }
func ofTarget() rules.Expr   { return rules.HasLabel(publish.TargetLabel) }

// forBothRoles returns two versions of a rule, one for each role that this node can have in a forwarded connection. The
// first applies if the client connected to this node. The second applies if another node forwarded the connection here.
func forBothRoles(comment string, parts ...rules.Expr) []rules.Rule {
	return []rules.Rule{rule(comment, ofListener(), slices.Concat(parts...)), rule(comment, ofTarget(), slices.Concat(parts...))}
}

// transitAddrs declares a set of the remote addresses to which this node forwards ports or exit traffic, and returns the set's name.
func (b *builder) transitAddrs() string { return b.ip.addressSet("remotes", b.Forwards.Spec.Remotes()) }

func (b *builder) memberAddrs() string {
	return b.ip.addressSet("member-addresses", b.Forwards.Spec.Members)
}

// checkForwardedPorts returns rules that mark the packets of forwarded ports, so that Docker's rules do not drop them.
//
// The rules also guard the transit addresses, at which other nodes receive forwarded connections. Stellar's iptables
// rules accept all traffic from or to these addresses, which is more than forwarded ports need. So any unrelated
// traffic is dropped here first.
func (b *builder) checkForwardedPorts() []rules.Rule {
	if !b.Forwards.active() && !b.Forwards.servesExit() {
		return nil
	}
	list := forBothRoles("mark connections to forwarded ports for iptables", rules.Goto(b.ip.ipv4Chain("forwarded-mark", b.setForwardedMark(true)...)))
	condition := translated()
	if len(b.Forwards.Spec.Remotes()) > 0 {
		condition = nil
		list = append(list,
			rule("drop other packets to transit addresses", rules.In(b.transitAddrs(), rules.Destination), deny()),
			rule("drop other packets from transit addresses", rules.In(b.transitAddrs(), rules.Source), deny()))
	}
	return oneRule("check forwarded ports and transit addresses", condition, b.ip.jumpIPv4("forwarded", list...))
}

// setForwardedMark sets or clears layout.ForwardedMark on the packets from and to Docker's bridges.
func (b *builder) setForwardedMark(set bool) (list []rules.Rule) {
	action := "remove the mark for iptables on "
	if set {
		action = "set the mark for iptables on "
	}
	for _, ifname := range []rules.Value{rules.InName, rules.OutName} {
		list = append(list, rule(action+"managed bridges", b.managedBridge(ifname), rules.SetMarkBit(layout.ForwardedMark, set)))
		for _, name := range b.unmanagedDeliveryBridges() {
			list = append(list, rule(action+name, ifname.Is(rules.Name(name)...), rules.SetMarkBit(layout.ForwardedMark, set)))
		}
	}
	return list
}

// checkDeliveryBridges returns rules that keep a forwarded request from reaching the wrong Docker container. The request
// may leave only through the intended container's bridge port.
//
// The rules first clear layout.ForwardedMark, which was needed only to get the packet through iptables.
func (b *builder) checkDeliveryBridges() []rules.Rule {
	if !b.Forwards.active() {
		return nil
	}
	list := b.setForwardedMark(false)
	if len(b.Forwards.bridgedDeliveries()) > 0 {
		list = append(list, rule("check the bridge of forwarded requests", request(), b.jumpToBridgeCheck()))
	}
	return forBothRoles("remove the mark from connections to forwarded ports", b.ip.jumpIPv4("forwarded-unmark", list...))
}

// checkOwnDeliveryBridges applies the bridge port check of checkDeliveryBridges to requests from the host itself. Those
// requests need a separate rule, because they skip the forward hook.
func (b *builder) checkOwnDeliveryBridges() []rules.Rule {
	if !b.Forwards.listens() || len(b.Forwards.bridgedDeliveries()) == 0 {
		return nil
	}
	return oneRule("check the host's requests to forwarded ports", ofListener(), request(), b.jumpToBridgeCheck())
}

// jumpToBridgeCheck declares a chain that checks forwarded requests to Docker containers, and returns a jump to it.
// The chain drops a request unless it is routed to the intended container's bridge. A request that passes gets layout.PinMark,
// so that checkBridgePorts later verifies the bridge port too.
func (b *builder) jumpToBridgeCheck() rules.Expr {
	var list []rules.Rule
	for _, d := range b.Forwards.bridgedDeliveries() {
		list = append(list,
			rule("drop requests to "+d.Addr.String()+" outside "+d.Bridge, toAddr(d.Addr), notOut(d.Bridge), deny()),
			rule("mark requests to "+d.Addr.String()+" for the check of the bridge port", toAddr(d.Addr), rules.SetMarkBit(layout.PinMark, true)))
	}
	return b.ip.jumpIPv4("forwarded-pin", list...)
}

// checkForwardedOut returns rules for the outgoing packets of forwarded ports. The rules drop requests that would
// bypass the tunnel, and clamp the TCP MSS to the path's MTU.
func (b *builder) checkForwardedOut() []rules.Rule {
	if !b.Forwards.active() {
		return nil
	}
	var list []rules.Rule
	for _, l := range b.Forwards.Spec.Listeners {
		throughTunnel := slices.Contains(l.Remotes, l.Addr) && !l.Via.IsValid() && b.Tunnel != ""
		if throughTunnel {
			list = append(list, rule("drop forwarded requests that would bypass the tunnel", toAddr(l.Addr), notOut(b.Tunnel), deny()))
		}
	}
	list = append(list, forBothRoles("clamp the MSS to the path", rules.ClampMSS())...)
	return oneRule("check the outgoing packets of forwarded ports", b.ip.jumpIPv4(layout.ForwardedOut, list...))
}

// translateForwardedSources returns the SNAT rules for connections to forwarded ports. A client keeps its address
// unless it is inside the cluster or the container needs masquerading. The rules run before other programs' SNAT rules,
// so that those cannot masquerade the client.
func (b *builder) translateForwardedSources() []rules.Rule {
	if !b.Forwards.active() {
		return nil
	}
	var list []rules.Rule
	for _, d := range portforward.Destinations(b.Forwards.Spec) {
		if !d.Delivery.Masquerade {
			continue
		}
		statement := rules.SendAs(b.Gateway)
		if d.Delivery.Bridge != "" {
			statement = rules.Masquerade()
		}
		list = append(list, forBothRoles("masquerade the clients of "+d.Ports.String(), toAddr(d.Addr), rules.Protocol.Is(d.Ports.Protocol), statement)...)
	}
	list = slices.Concat(list, b.usePublicSource(), b.hideClusterSources(), forBothRoles("keep the client's address", rules.KeepSource()))
	return oneRule("translate the sources of forwarded ports' clients", b.ip.jumpIPv4(layout.ForwardedSources, list...))
}

// sendToDestination returns a statement that translates a packet's destination to d. It also declares the port map that
// the statement uses.
func (b *builder) sendToDestination(role string, index int, d portforward.Destination) rules.Expr {
	name := fmt.Sprint(role, "-ports", index)
	entries := b.ip.set(rules.Set{Name: name, Key: []rules.Type{rules.Port}, Value: []rules.Type{rules.IPv4Addr, rules.Port}})
	for _, p := range d.Ports.Ports() {
		entries[string(bigEndian(p.HostPort))] = rules.Key(d.Addr.AsSlice(), bigEndian(p.Container))
	}
	return rules.SendTo(name, rules.DestPort)
}

// toPorts matches packets addressed to the host ports in r. Use it before destination NAT, which replaces the port
// number.
func toPorts(r publish.Range) rules.Expr {
	var at rules.Expr
	if r.Host.IsValid() {
		at = toAddr(r.Host)
	}
	return slices.Concat(at, rules.Protocol.Is(r.Protocol), rules.DestPort.Between(r.HostPort, r.Count))
}
