// Package ports has the kernel lead ports of this host to containers. It knows addresses
// and ports, and neither containers nor links.
//
// It promises: a port belongs to one address at a time; what is published stays so while
// this process is dead, and the next one finds it in the kernel; clients keep their
// addresses, but for the host's own 127.0.0.1 and for a container that calls itself. Package noderules
// describes one more exception, for hosts in a user namespace.
package ports

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/rules"
)

// Maps of the table, by who reaches what they have.
const (
	anyoneMap  = noderules.PublicPortMap  // protocol, port
	privateMap = noderules.PrivatePortMap // the same, for clients with private addresses
	oneMap     = noderules.AddressPortMap // protocol, address, port
	// callersSet has each publisher twice, as the sender and receiver of its own calls.
	callersSet = noderules.HairpinSet
	// publishersSet has the addresses behind the ports, for the bridge.
	publishersSet = noderules.PublisherSet
)

// table maps the published ports to the addresses of their containers.
type table = publish.Table[netip.Addr]

// destination returns where the rules send a packet from a client to a port of the host: to
// itself if nobody publishes the port for that client. local: the client runs on the host.
func destination(entries []publish.Entry[netip.Addr], from netip.Addr, to netip.AddrPort, local bool, resolvers []netip.AddrPort) netip.AddrPort {
	private := local || slices.ContainsFunc(privateNets, func(p netip.Prefix) bool { return p.Contains(from) })
	out := to
	if from.Is6() && from.IsLinkLocalUnicast() {
		return out
	}
	for _, e := range entries {
		switch container := netip.AddrPortFrom(e.Owner, e.Container); {
		case e.Owner.Is6() != to.Addr().Is6():
		case e.Host == to.Addr():
			return container
		case !e.Host.IsValid() && (!e.Private || private) && limited(e.Port, to.Addr().Is6()).Covers(to, resolvers):
			out = container
		}
	}
	return out
}

// setOf returns the name that a set has in an address's family.
func setOf(name string, ipv6 bool) string {
	if ipv6 {
		return rules.IPv6Set(name)
	}
	return name
}

// elements are what the kernel has of the ports of an address, of either family.
func elements(to netip.Addr, ports []publish.Port) rules.Elements {
	out := rules.Elements{}
	put := func(set, key, value string) {
		if set = setOf(set, to.Is6()); out[set] == nil {
			out[set] = map[string]string{}
		}
		out[set][key] = value
	}
	for _, p := range ports {
		protocol, port := []byte{p.Protocol}, number(p.HostPort)
		value := rules.Key(to.AsSlice(), number(p.Container))
		switch {
		case p.Private:
			put(privateMap, rules.Key(protocol, port), value)
		case p.Host.IsValid():
			put(oneMap, rules.Key(protocol, p.Host.AsSlice(), port), value)
		default:
			put(anyoneMap, rules.Key(protocol, port), value)
		}
	}
	if len(ports) > 0 {
		put(callersSet, rules.Key(to.AsSlice(), to.AsSlice()), "")
	}
	if len(ports) > 0 && to.Is4() {
		put(publishersSet, rules.Key(to.AsSlice()), "")
	}
	return out
}

// tableOf is the inverse of elements, for all addresses of one family. Its owners are IPv4
// addresses: the last four bytes.
func tableOf(have rules.Elements, ipv6 bool) *table {
	size := net.IPv4len
	if ipv6 {
		size = net.IPv6len
	}
	byAddr := map[netip.Addr][]publish.Port{}
	for _, set := range []string{anyoneMap, privateMap, oneMap} {
		for key, value := range have[setOf(set, ipv6)] {
			k, v := []byte(key), []byte(value)
			if len(v) < size+2 || len(k) < 6 || set == oneMap && len(k) < size+6 {
				continue
			}
			p := publish.Port{Protocol: k[0], Private: set == privateMap, Container: binary.BigEndian.Uint16(v[size:])}
			if set == oneMap {
				p.Host, _ = netip.AddrFromSlice(k[4 : 4+size])
				k = k[size:]
			}
			p.HostPort = binary.BigEndian.Uint16(k[4:])
			to := netip.AddrFrom4([4]byte(v[size-net.IPv4len : size]))
			byAddr[to] = append(byAddr[to], p)
		}
	}
	t := &table{}
	for to, ports := range byAddr {
		t.Set(to, ports)
	}
	return t
}

// limited returns a port of the IPv6 table as one for IPv6 alone, and one of the IPv4 table as it is.
func limited(p publish.Port, ipv6 bool) publish.Port {
	if ipv6 && !p.Host.IsValid() {
		p.Family = publish.IPv6
	}
	return p
}

// inFamily returns the ports that serve one family, as that family's table has them: without Family.
func inFamily(ports []publish.Port, serves func(publish.Port) bool) (out []publish.Port) {
	for _, p := range ports {
		if serves(p) {
			p.Family = publish.Both
			out = append(out, p)
		}
	}
	return out
}

func number(port uint16) []byte { return binary.BigEndian.AppendUint16(nil, port) }
