package noderules

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// Docker gives a stopped container's address to the next container that starts. Traffic for the old container could
// then reach the new one. This file prevents that with pins.
//
// A pin ties an address to the bridge port of its owner. The new container cannot satisfy the old pin, because each
// container start creates a bridge port with a new name. The kernel checks the pins, so they work even while the agent
// is stopped.
//
// The work is split between two tables, which layout.PinMark connects. Only IP rules can use conntrack to select the packets,
// and only bridge rules can see the bridge port. The kernel clears the mark when the packet enters a container.
//
// Forwarded packets are marked at the end of the forward hook. Any earlier, iptables would misread the mark, because it
// uses the same bit as layout.ForwardedMark. The IP postrouting hook would be too late, because with br_netfilter it can run
// after the bridge's postrouting hook.

const leasePinSet, deliveryPinSet, discoveryPinSet = "lease-pins", "forward-pins", "discovery-pins"

// A DiscoveryPin records which container owned an address when a client read that address from a discovery socket. If
// the address is reassigned, the pin blocks the client's connections to the new owner.
type DiscoveryPin struct {
	Client string // The bridge port of the container that has read the address.
	Addr   netip.Addr
	Port   string // The bridge port of the container that had the address.
	// Container is the short ID of that container. Without it, the pin also blocks the container after its restart.
	Container string
}

// pinnedSet takes the name of a set of pins, and returns the name of its keys-only companion; see table.pinSet.
func pinnedSet(pinSet string) string { return pinSet + "-keys" }

// pinSet declares the two nftables sets that store pins, and returns a function that adds a pin to both.
//
// A pin ties a key, such as an IP address, to a bridge port. One set holds only the keys, so that a rule can test
// whether a key is pinned at all. The other holds each key with its port, so that the rule can test whether the port is
// right.
func (t *table) pinSet(name string, key ...rules.Type) (add func(port string, key ...[]byte)) {
	keys := t.set(rules.Set{Name: pinnedSet(name), Key: key})
	pins := t.set(rules.Set{Name: name, Key: append(slices.Clip(key), rules.Ifname)})
	return func(port string, key ...[]byte) {
		keys[rules.Key(key...)] = ""
		pins[rules.Key(key...)+rules.Key(rules.Name(port))] = ""
	}
}

// reassigned matches an IPv4 frame if its address now belongs to a different container: the address is pinned to one
// bridge port, but the frame uses another. `key` selects the fields to look up in pinSet, such as the destination
// address. `port` selects the frame's incoming or outgoing bridge port.
func reassigned(pinSet string, port rules.Value, key ...rules.Value) rules.Expr {
	return slices.Concat(rules.In(pinnedSet(pinSet), key...), rules.NotIn(pinSet, append(slices.Clip(key), port)...))
}

// markPacketsToLeases returns rules that set layout.PinMark on packets sent to a Docker container's Stellar address. checkBridgePorts then
// verifies that they reach the right container. Packets sent directly to a Docker-assigned address are not marked.
func (b *builder) markPacketsToLeases() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	toBridge, pin := nearby(rules.Destination, b.pools()...), rules.SetMarkBit(layout.PinMark, true)
	return ipv4Only(
		rule("mark requests to leases for the check of the bridge port", toBridge, request(), rules.HasLabel(layout.LeaseLabel), pin),
		rule("mark replies to leases for the check of the bridge port", toBridge, reply(), rules.HasLabel(layout.FromLeaseLabel), pin))
}

// checkBridgePorts returns bridge rules that drop a packet if Docker has given its destination address to another container.
// They detect this by comparing the outgoing bridge port with the port recorded for that address. Only packets with
// layout.PinMark are checked.
func (b *builder) checkBridgePorts() []rules.Rule {
	var list []rules.Rule
	if len(b.bridges) > 0 {
		add := b.bridge.pinSet(leasePinSet, rules.IPv4Addr)
		for _, l := range b.leases() {
			add(l.Port, l.DockerAddr.AsSlice())
		}
		list = append(list, rule("drop packets to a lease if another container has its Docker address", rules.CarriesIP(), reassigned(leasePinSet, rules.OutName, rules.Destination), deny()))
	}
	if deliveries := b.Forwards.bridgedDeliveries(); len(deliveries) > 0 {
		add := b.bridge.pinSet(deliveryPinSet, rules.IPv4Addr)
		for _, d := range deliveries {
			add(d.BridgePort, d.Addr.AsSlice())
		}
		list = append(list, rule("drop forwarded requests if another container has the target's address", rules.CarriesIP(), reassigned(deliveryPinSet, rules.OutName, rules.Destination), deny()))
	}
	if len(list) == 0 {
		return nil
	}
	return ipv4Only(slices.Insert(list, 0, rule("skip unmarked packets", rules.LacksMarkBit(layout.PinMark), rules.Return()))...)
}

// markReassignedSenders returns rules that set layout.ReassignedMark if the sender has inherited its address from a stopped
// container. Until the agent updates the NAT map, that address still maps to the stopped container's lease, and the mark
// prevents this translation. Packets that leave the cluster are not marked, because a mark could change their routing.
func (b *builder) markReassignedSenders() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	var mark []rules.Rule
	for _, p := range b.clusterPrefixes() {
		mark = append(mark, rule("withhold the lease from packets to "+p.String(), rules.CarriesIP(), rules.Destination.Within(p), rules.SetMarkBit(layout.ReassignedMark, true)))
	}
	return oneRule("check senders that have inherited a stopped container's address", rules.CarriesIP(), nearby(rules.Source, b.pools()...),
		reassigned(leasePinSet, rules.InName, rules.Source), b.bridge.jumpIPv4("reassigned-sender", mark...))
}

// checkDiscoveryPins returns rules that enforce Node.DiscoveryPins. Suppose a reverse proxy has read an address from a
// discovery socket, and Docker then gives the address to a new container. The rules keep the proxy from sending UDP or
// opening TCP connections to that container. Other TCP segments pass, so that the new container can still connect to
// the proxy. The old container is exempt if it gets the address again; see pinprobe.go.
func (b *builder) checkDiscoveryPins() []rules.Rule {
	if len(b.DiscoveryPins) == 0 {
		return nil
	}
	add := b.bridge.pinSet(discoveryPinSet, rules.Ifname, rules.IPv4Addr)
	for _, p := range b.DiscoveryPins {
		add(p.Port, rules.Name(p.Client), p.Addr.AsSlice())
	}
	const ack = 0x10
	return oneRule("check a proxy's packets to an address that another container has taken", rules.CarriesIP(), reassigned(discoveryPinSet, rules.OutName, rules.InName, rules.Destination),
		b.bridge.jumpIPv4("reassigned-server", append(b.admitRestarted(),
			rule("drop new TCP connections", rules.IsTCP(), rules.TCPFlags.And([]byte{ack}, nil).Is(0), deny()),
			rule("drop UDP", rules.Protocol.Is(unix.IPPROTO_UDP), deny()))...))
}
