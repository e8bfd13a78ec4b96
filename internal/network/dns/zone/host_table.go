package zone

import (
	"bytes"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unique"

	"stellar.io/stellar/internal/base/namedport"
	"stellar.io/stellar/ipam"
)

// hostTable holds the hosts of a zone, keyed by IPv4 address. Its packed entries use a third as much memory as Host
// values. Entries are immutable, so cloning the map is enough to take a snapshot.
type hostTable map[[4]byte]*packedHost

// packedHost is a Host without its address, in 64 bytes.
type packedHost struct {
	group unique.Handle[hostGroup]
	owner string
	names []string   // Name, Secondary, Services and Aliases
	local *localHost // nil for a host of another node

	secondary, services uint16 // how many entries of names are secondary names and services
	port                uint16
	unready, aaaa       bool
}

// hostGroup holds the fields of Host that many hosts have in common.
type hostGroup struct {
	node                         ipam.NodeID
	network, project, cniNetwork string
	marks                        Marks
	kind                         Kind
	hostname, ownAliases         string // usually empty
	ports                        namedport.List
	httpProbe                    bool
}

// localHost holds the Host fields that are set only for containers on this node.
type localHost struct {
	search, networks, fallbackNames []string
	links                           map[string]string
	resolvers                       []netip.Addr
	hostAddr                        netip.Addr
	plain                           bool
}

// set stores h, whose address is IPv4.
func (t hostTable) set(h Host) {
	p := &packedHost{
		group: unique.Make(hostGroup{h.Node, h.Network, h.Project, h.CNINetwork, h.Marks, h.Kind, h.Hostname, h.OwnAliases, h.Ports, h.HTTPProbe}), owner: h.Owner,
		names: slices.Concat([]string{h.Name}, h.Secondary, h.Services, h.Aliases),
		port:  h.Port, unready: h.Unready, aaaa: h.AAAA,
		secondary: uint16(len(h.Secondary)), services: uint16(len(h.Services)),
	}
	for i, name := range p.names { // If a name is a prefix of the container ID, share the ID's memory.
		if id := h.containerID(); strings.HasPrefix(id, name) {
			p.names[i] = id[:len(name)]
		}
	}
	if len(h.Search)+len(h.Networks)+len(h.FallbackNames)+len(h.Links)+len(h.Resolvers) > 0 || h.HostAddr.IsValid() || h.Plain {
		p.local = &localHost{h.Search, h.Networks, h.FallbackNames, h.Links, h.Resolvers, h.HostAddr, h.Plain}
	}
	t[h.Addr.As4()] = p
}

func (t hostTable) has(a netip.Addr) bool { return a.Is4() && t[a.As4()] != nil }

// get returns the host at address a, or the zero Host if there is none. The result shares its slices and maps with the
// table to avoid allocations, so the caller must not modify them.
func (t hostTable) get(a netip.Addr) (h Host) {
	if !a.Is4() {
		return h
	}
	p := t[a.As4()]
	if p == nil {
		return h
	}
	g := p.group.Value()
	h.Addr, h.Node, h.Network, h.Project, h.CNINetwork = a, g.node, g.network, g.project, g.cniNetwork
	h.Marks, h.Ports, h.HTTPProbe = g.marks, g.ports, g.httpProbe
	h.Kind, h.Hostname, h.OwnAliases = g.kind, g.hostname, g.ownAliases
	h.Name, h.Owner, h.Port, h.Unready, h.AAAA = p.names[0], p.owner, p.port, p.unready, p.aaaa
	services := 1 + int(p.secondary)
	aliases := services + int(p.services)
	h.Secondary, h.Services, h.Aliases = sublist(p.names, 1, services), sublist(p.names, services, aliases), sublist(p.names, aliases, len(p.names))
	if l := p.local; l != nil {
		h.Search, h.Networks, h.FallbackNames, h.Links, h.Resolvers = l.search, l.networks, l.fallbackNames, l.links, l.resolvers
		h.HostAddr, h.Plain = l.hostAddr, l.plain
	}
	return h
}

// sublist returns list[from:to] without spare capacity. It returns nil if the range is empty.
func sublist(list []string, from, to int) []string {
	if from == to {
		return nil
	}
	return list[from:to:to]
}

// sorted yields the hosts in order of their addresses.
func (t hostTable) sorted() iter.Seq[Host] {
	return func(yield func(Host) bool) {
		for _, a := range slices.SortedFunc(maps.Keys(t), func(a, b [4]byte) int { return bytes.Compare(a[:], b[:]) }) {
			if !yield(t.get(netip.AddrFrom4(a))) {
				return
			}
		}
	}
}
