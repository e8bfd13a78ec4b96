// Package ports has the kernel lead ports of this host to containers. It knows addresses
// and ports, and neither containers nor links.
//
// It promises: a port belongs to one address at a time; what is published stays so while
// this process is dead, and the next one finds it in the kernel; clients keep their
// addresses, but for the host's own 127.0.0.1 and for a container that calls itself.
package ports

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/rules"
)

// Maps of the table, by who reaches what they have.
const (
	anyoneMap  = "anyone"    // protocol, port
	privateMap = "private"   // the same, for clients with private addresses
	oneMap     = "addresses" // protocol, address, port
	// callersSet has each publisher twice, as the sender and receiver of its own calls.
	callersSet = "callers"
	// publishersSet has the addresses behind the ports, for the bridge.
	publishersSet = "publishers"
)

// table maps the published ports to the addresses of their containers.
type table = publish.Table[netip.Addr]

// destination returns where the rules send a packet from a client to a port of the host: to
// itself if nobody publishes the port for that client. local: the client runs on the host.
func destination(entries []publish.Entry[netip.Addr], from netip.Addr, to netip.AddrPort, local bool, resolvers []netip.AddrPort) netip.AddrPort {
	private := local || slices.ContainsFunc(privateNets, func(p netip.Prefix) bool { return p.Contains(from) })
	out := to
	for _, e := range entries {
		switch container := netip.AddrPortFrom(e.Owner, e.Container); {
		case e.Host == to.Addr():
			return container
		case !e.Host.IsValid() && (!e.Private || private) && e.Covers(to, resolvers):
			out = container
		}
	}
	return out
}

// elements are what the kernel has of an address's ports.
func elements(to netip.Addr, ports []publish.Port) rules.Elements {
	out := rules.Elements{}
	put := func(set, key, value string) {
		if out[set] == nil {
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
		put(publishersSet, rules.Key(to.AsSlice()), "")
	}
	return out
}

// tableOf is the inverse of elements, for all addresses.
func tableOf(have rules.Elements) *table {
	byAddr := map[netip.Addr][]publish.Port{}
	for _, set := range []string{anyoneMap, privateMap, oneMap} {
		for key, value := range have[set] {
			k, v := []byte(key), []byte(value)
			if len(v) < 6 || len(k) < 6 || set == oneMap && len(k) < 10 {
				continue
			}
			p := publish.Port{Protocol: k[0], Private: set == privateMap, Container: binary.BigEndian.Uint16(v[4:])}
			if set == oneMap {
				p.Host, k = netip.AddrFrom4([4]byte(k[4:8])), k[4:]
			}
			p.HostPort = binary.BigEndian.Uint16(k[4:])
			to := netip.AddrFrom4([4]byte(v[:4]))
			byAddr[to] = append(byAddr[to], p)
		}
	}
	t := &table{}
	for to, ports := range byAddr {
		t.Set(to, ports)
	}
	return t
}

func number(port uint16) []byte { return binary.BigEndian.AppendUint16(nil, port) }
