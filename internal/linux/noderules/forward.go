package noderules

import (
	"fmt"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
)

// This file has the rules for forwarded ports that both the listener and the container's node need. Package portforward
// explains how such a port works. Forwarded ports serve only IPv4 clients.

// forwardedMark is the bit of the packet mark that makes iptables accept a forwarded port's packets on Docker's bridges.
const forwardedMark = 1 << 27

// Forwards describes this node's part in forwarded ports.
type Forwards struct {
	Spec portforward.Spec
	Host portforward.Host
}

func (f Forwards) listens() bool    { return len(f.Spec.Listeners) > 0 }
func (f Forwards) hasTargets() bool { return len(f.Spec.Targets) > 0 }
func (f Forwards) active() bool     { return f.listens() || f.hasTargets() }

func (f Forwards) pinned() []portforward.Delivery { return portforward.PinnedDeliveries(f.Spec) }

// ofListener matches connections to the forwarded ports on which this node listens. ofTarget matches connections that
// another node has forwarded to this node.
func ofListener() rules.Expr { return rules.HasLabel(publish.ListenerLabel) }
func ofTarget() rules.Expr   { return rules.HasLabel(publish.TargetLabel) }

// forBothRoles returns a rule twice: once for ofListener, and once for ofTarget.
func forBothRoles(comment string, parts ...rules.Expr) []rules.Rule {
	return []rules.Rule{rule(comment, ofListener(), slices.Concat(parts...)), rule(comment, ofTarget(), slices.Concat(parts...))}
}

// transitAddrs declares a set of the remote addresses to which this node forwards ports, and returns the set's name.
func (b *builder) transitAddrs() string { return b.ip.addressSet("remotes", b.Forwards.Spec.Remotes()) }

func (b *builder) memberAddrs() string {
	return b.ip.addressSet("member-addresses", b.Forwards.Spec.Members)
}

// checkForwardedPorts marks the packets of forwarded ports, so that Docker's rules do not drop them. It drops all other
// packets from or to the transit addresses, because the exception in iptables accepts those addresses.
func (b *builder) checkForwardedPorts() []rules.Rule {
	if !b.Forwards.active() {
		return nil
	}
	list := forBothRoles("forwarded ports", rules.Goto(b.ip.ipv4Chain("forwarded-mark", b.setForwardedMark(true)...)))
	condition := translated()
	if len(b.Forwards.Spec.Remotes()) > 0 {
		condition = nil
		list = append(list,
			rule("other packets to transit addresses", rules.In(b.transitAddrs(), rules.Destination), deny()),
			rule("other packets from transit addresses", rules.In(b.transitAddrs(), rules.Source), deny()))
	}
	return oneRule("forwarded ports", condition, b.ip.jumpIPv4("forwarded", list...))
}

// setForwardedMark sets or clears forwardedMark on the packets from and to Docker's bridges.
func (b *builder) setForwardedMark(set bool) (list []rules.Rule) {
	for _, ifname := range []rules.Value{rules.InName, rules.OutName} {
		list = append(list, rule("managed bridges", ifname.HasPrefix(ManagedBridgePrefix), rules.SetMarkBit(forwardedMark, set)))
		for _, name := range b.Forwards.Spec.OtherBridges(ManagedBridgePrefix) {
			list = append(list, rule("bridge "+name, ifname.Is(rules.Name(name)...), rules.SetMarkBit(forwardedMark, set)))
		}
	}
	return list
}

// pinForwardedPorts returns rules that clear forwardedMark. The rules also ensure that a request to a Docker container
// can leave only through that container's bridge port.
func (b *builder) pinForwardedPorts() []rules.Rule {
	if !b.Forwards.active() {
		return nil
	}
	list := b.setForwardedMark(false)
	if len(b.Forwards.pinned()) > 0 {
		list = append(list, rule("requests", request(), b.jumpToDeliveryPins()))
	}
	return forBothRoles("forwarded ports", b.ip.jumpIPv4("forwarded-unmark", list...))
}

// pinOwnForwardedPorts applies the bridge port check of pinForwardedPorts to requests from the host itself. Those
// requests need a separate rule, because they skip the forward hook.
func (b *builder) pinOwnForwardedPorts() []rules.Rule {
	if !b.Forwards.listens() || len(b.Forwards.pinned()) == 0 {
		return nil
	}
	return oneRule("forwarded ports", ofListener(), request(), b.jumpToDeliveryPins())
}

// jumpToDeliveryPins drops requests that leave through the wrong bridge, and marks the others for checkPins.
func (b *builder) jumpToDeliveryPins() rules.Expr {
	var list []rules.Rule
	for _, d := range b.Forwards.pinned() {
		list = append(list,
			rule(d.Addr.String()+" only on "+d.Bridge, toAddr(d.Addr), notOut(d.Bridge), deny()),
			rule("mark "+d.Addr.String(), toAddr(d.Addr), rules.SetMarkBit(pinMark, true)))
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
			list = append(list, rule("by the tunnel or not at all", toAddr(l.Addr), notOut(b.Tunnel), deny()))
		}
	}
	list = append(list, forBothRoles("segments that fit the path", rules.ClampMSS())...)
	return oneRule("forwarded ports", b.ip.jumpIPv4(layout.ForwardedOut, list...))
}

// translateForwardedSources decides which source address a container sees. It precedes other programs' masquerading.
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
		list = append(list, forBothRoles(d.Ports.String(), toAddr(d.Addr), rules.Protocol.Is(d.Ports.Protocol), statement)...)
	}
	list = slices.Concat(list, b.hideClusterSources(), forBothRoles("clients keep their addresses", rules.KeepSource()))
	return oneRule("forwarded ports", b.ip.jumpIPv4(layout.ForwardedSources, list...))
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

// toPorts matches the packets for a range of ports, before their translation.
func toPorts(r publish.Range) rules.Expr {
	var at rules.Expr
	if r.Host.IsValid() {
		at = toAddr(r.Host)
	}
	return slices.Concat(at, rules.Protocol.Is(r.Protocol), rules.DestPort.Between(r.HostPort, r.Count))
}
