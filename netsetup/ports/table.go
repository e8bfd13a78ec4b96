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

// place is a port that one address can have.
type place struct {
	protocol uint8
	port     uint16
}

// holding is a published port with the address that it leads to.
type holding struct {
	publish.Port
	to netip.Addr
}

// table says what leads where. It is pure.
type table struct {
	byAddr  map[netip.Addr][]publish.Port
	byPlace map[place][]holding
}

func newTable() *table {
	return &table{byAddr: map[netip.Addr][]publish.Port{}, byPlace: map[place][]holding{}}
}

// set replaces what leads to an address.
func (t *table) set(to netip.Addr, ports []publish.Port) {
	for _, p := range t.byAddr[to] {
		at := place{p.Protocol, p.HostPort}
		t.byPlace[at] = slices.DeleteFunc(t.byPlace[at], func(h holding) bool { return h.to == to && h.Port == p })
		if len(t.byPlace[at]) == 0 {
			delete(t.byPlace, at)
		}
	}
	delete(t.byAddr, to)
	for _, p := range ports {
		at := place{p.Protocol, p.HostPort}
		t.byPlace[at] = append(t.byPlace[at], holding{p, to})
	}
	if len(ports) > 0 {
		t.byAddr[to] = slices.Clone(ports)
	}
}

// conflict returns what another address has of the wanted ports.
func (t *table) conflict(to netip.Addr, ports []publish.Port) (wanted publish.Port, has holding, found bool) {
	for _, p := range ports {
		for _, h := range t.byPlace[place{p.Protocol, p.HostPort}] {
			if h.to != to && h.Overlaps(p) {
				return p, h, true
			}
		}
	}
	return publish.Port{}, holding{}, false
}

// only is the part of the table for some of the host's ports.
func (t *table) only(protocol uint8, ports map[uint16]bool) *table {
	out := newTable()
	for port := range ports {
		if list := t.byPlace[place{protocol, port}]; len(list) > 0 {
			out.byPlace[place{protocol, port}] = slices.Clone(list)
		}
	}
	return out
}

// leads says where the rules send what comes from an address, or from a program of the host, for
// a port of the host: to itself if nobody publishes it for that client.
func (t *table) leads(protocol uint8, from netip.Addr, to netip.AddrPort, program bool, resolvers []netip.AddrPort) netip.AddrPort {
	private := program || slices.ContainsFunc(privateNets, func(p netip.Prefix) bool { return p.Contains(from) })
	out := to
	for _, h := range t.byPlace[place{protocol, to.Port()}] {
		switch there := netip.AddrPortFrom(h.to, h.Container); {
		case h.Host == to.Addr():
			return there
		case !h.Host.IsValid() && (!h.Private || private) && h.Covers(to, resolvers):
			out = there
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
	t := newTable()
	for to, ports := range byAddr {
		t.set(to, ports)
	}
	return t
}

func number(port uint16) []byte { return binary.BigEndian.AppendUint16(nil, port) }
