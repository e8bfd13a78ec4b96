package noderules

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
)

// Docker gives a stopped container's address to the next container that starts, but each start gets a bridge port with
// a new name. A pin ties an address to one bridge port. The kernel checks the pins, so they hold without the agent.

const (
	// pinMark is the packet mark bit that selects packets for checkPins. An IP chain must set it, because the selection
	// needs conntrack, which bridge rules cannot use. The check itself must be a bridge rule in order to match a bridge
	// port. The kernel clears the mark when the packet enters a container.
	//
	// Forwarded packets are marked in the forward hook. With br_netfilter, the IP postrouting hook could run too late,
	// after the bridge's postrouting hook. The mark is set after iptables has run, because iptables would mistake it
	// for forwardedMark.
	pinMark = forwardedMark
	// reassignedMark is a packet mark bit. It is set if the sender's Docker-assigned address is still mapped to another
	// container's Stellar address.
	reassignedMark = 1 << 29

	leasePinSet, forwardPinSet, discoveryPinSet = "lease-pins", "forward-pins", "discovery-pins"
)

// A DiscoveryPin records which container owned an address when a client read that address from a discovery socket. If
// the address is reassigned, the pin blocks the client's connections to the new owner.
type DiscoveryPin struct {
	Client string // The bridge port of the container that has read the address.
	Addr   netip.Addr
	Port   string // The bridge port of the container that had the address.
}

// pinnedSet returns the name of the companion set of pinSet. That set lists the pinned keys without their bridge ports.
func pinnedSet(pinSet string) string { return pinSet + "-keys" }

// pinSet declares a set of pins and its pinnedSet. It returns a function that adds a pin to both.
func (t *table) pinSet(name string, key ...rules.Type) (add func(port string, key ...[]byte)) {
	keys := t.set(rules.Set{Name: pinnedSet(name), Key: key})
	pins := t.set(rules.Set{Name: name, Key: append(slices.Clip(key), rules.Ifname)})
	return func(port string, key ...[]byte) {
		keys[rules.Key(key...)] = ""
		pins[rules.Key(key...)+rules.Key(rules.Name(port))] = ""
	}
}

// reassigned matches an IPv4 frame if pinSet ties the frame's key to a bridge port other than port.
func reassigned(pinSet string, port rules.Value, key ...rules.Value) rules.Expr {
	return slices.Concat(rules.In(pinnedSet(pinSet), key...), rules.NotIn(pinSet, append(slices.Clip(key), port)...))
}

// pinLeases sets pinMark on the packets that were addressed to a lease. Traffic to Docker's own address is not affected.
func (b *builder) pinLeases() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	toBridge, pin := nearby(rules.Destination, b.pools()...), rules.SetMarkBit(pinMark, true)
	return ipv4Only(
		rule("pin requests to leases", toBridge, request(), rules.HasLabel(leaseLabel), pin),
		rule("pin replies to leases", toBridge, reply(), rules.HasLabel(fromLeaseLabel), pin))
}

// checkPins drops each marked packet for a pinned address, unless the packet leaves by the pinned port.
func (b *builder) checkPins() []rules.Rule {
	var list []rules.Rule
	if len(b.bridges) > 0 {
		add := b.bridge.pinSet(leasePinSet, rules.IPv4Addr)
		for _, l := range b.leases() {
			add(l.Port, l.DockerAddr.AsSlice())
		}
		list = append(list, rule("to a lease's reassigned address", rules.CarriesIP(), reassigned(leasePinSet, rules.OutName, rules.Destination), deny()))
	}
	if deliveries := b.Forwards.pinned(); len(deliveries) > 0 {
		add := b.bridge.pinSet(forwardPinSet, rules.IPv4Addr)
		for _, d := range deliveries {
			add(d.BridgePort, d.Addr.AsSlice())
		}
		list = append(list, rule("to a forwarded port's reassigned address", rules.CarriesIP(), reassigned(forwardPinSet, rules.OutName, rules.Destination), deny()))
	}
	if len(list) == 0 {
		return nil
	}
	return ipv4Only(slices.Insert(list, 0, rule("not marked", rules.LacksMarkBit(pinMark), rules.Return()))...)
}

// markReassignedSenders returns rules that set reassignedMark if Docker has reused the sender's address. The mark stops
// the sender from impersonating the address's previous owner. Packets that leave the cluster are not marked, because a
// mark could change their routing.
func (b *builder) markReassignedSenders() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	var mark []rules.Rule
	for _, p := range b.clusterPrefixes() {
		mark = append(mark, rule("to "+p.String(), rules.CarriesIP(), rules.Destination.Within(p), rules.SetMarkBit(reassignedMark, true)))
	}
	return oneRule("from a reassigned address", rules.CarriesIP(), nearby(rules.Source, b.pools()...),
		reassigned(leasePinSet, rules.InName, rules.Source), b.bridge.jumpIPv4("reassigned-sender", mark...))
}

// checkDiscoveryPins drops a client's UDP and new TCP connections to a reassigned address. Other TCP segments pass, so the
// container that has taken the address can still connect to the client.
func (b *builder) checkDiscoveryPins() []rules.Rule {
	if len(b.DiscoveryPins) == 0 {
		return nil
	}
	add := b.bridge.pinSet(discoveryPinSet, rules.Ifname, rules.IPv4Addr)
	for _, p := range b.DiscoveryPins {
		add(p.Port, rules.Name(p.Client), p.Addr.AsSlice())
	}
	const ack = 0x10
	return oneRule("to a reassigned address", rules.CarriesIP(), reassigned(discoveryPinSet, rules.OutName, rules.InName, rules.Destination),
		b.bridge.jumpIPv4("reassigned-server",
			rule("new TCP connections", rules.IsTCP(), rules.TCPFlags.And([]byte{ack}, nil).Is(0), deny()),
			rule("UDP", rules.Protocol.Is(unix.IPPROTO_UDP), deny())))
}
