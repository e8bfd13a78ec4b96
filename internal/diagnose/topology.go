package diagnose

import (
	"cmp"
	"net/netip"
	"slices"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// topology says which networks may connect to which. The zero value has no grants.
type topology struct {
	grants   map[string][]string // maps each network to the networks that it may connect to
	internal map[string]bool
}

func topologyOf(s *ipam.State) topology {
	t := topology{grants: map[string][]string{}, internal: map[string]bool{}}
	for g := range s.Grants() {
		if !slices.Contains(t.grants[g.From], g.To) {
			t.grants[g.From] = append(t.grants[g.From], g.To)
		}
	}
	c, _ := s.Cluster()
	for _, n := range c.Networks {
		t.internal[n.Name] = s.Access(n.Name).Internal
	}
	return t
}

// A route classifies how one network reaches another. Lower values are preferred.
type route int

const (
	sameNetwork route = iota
	granted
	outbound // reachable only through the default route
	isolated
)

// route classifies the path between two networks. The destination is "" for a host or an outside address.
func (t topology) route(from, to string) route {
	switch {
	case from != "" && from == to:
		return sameNetwork
	case slices.Contains(t.grants[from], to):
		return granted
	case !t.internal[from]:
		return outbound
	}
	return isolated
}

// pair chooses the endpoints through which two containers communicate. In order of preference, it uses:
//   - The first network that both containers are in.
//   - A source network that has been granted access to one of the destination's networks.
//   - The source's first non-internal network.
func (t topology) pair(from, to entry) (src, dst entry) {
	best := isolated + 1
	for _, f := range from.alternatives() {
		for _, o := range to.alternatives() {
			if r := t.route(f.network, o.network); r < best {
				best, src, dst = r, f, o
			}
		}
	}
	return src, dst
}

// alternatives returns the entries that the user may have meant by e. A container has one endpoint per network, so its
// name can match several endpoints. If e has no such list, as for a host, the result is e alone.
func (e entry) alternatives() []entry {
	if len(e.endpoints) == 0 {
		return []entry{e}
	}
	return e.endpoints
}

// groupByContainer returns one entry for each container: its first working endpoint, with the alternatives in the field
// endpoints. It omits the endpoints that are down, unless the container has no other.
func groupByContainer(endpoints []entry) (containers []entry) {
	type key struct {
		node                 ipam.NodeID
		namespace, container string
	}
	var keys []key
	groups := map[key][]entry{}
	for _, e := range endpoints {
		k := key{e.node, e.ref.Namespace, e.ref.Container}
		if groups[k] == nil {
			keys = append(keys, k)
		}
		groups[k] = append(groups[k], e)
	}
	for _, k := range keys {
		group := prefer(groups[k], func(e entry) bool { return e.down == "" && e.address.IsValid() })
		slices.SortStableFunc(group, compareNetworkOrder)
		container := group[0]
		container.endpoints = group
		containers = append(containers, container)
	}
	return containers
}

// compareNetworkOrder sorts a container's endpoints in the order of its networks. Only local endpoints have a position, so
// another node's are sorted by their interface's name, with eth2 before eth10.
func compareNetworkOrder(a, b entry) int {
	return cmp.Or(
		cmp.Compare(a.position, b.position),
		cmp.Compare(len(a.ref.Ifname), len(b.ref.Ifname)),
		cmp.Compare(a.ref.Ifname, b.ref.Ifname),
	)
}

// siblingsOf returns the endpoints of e's container that are up, in the order of its networks.
func (p *parts) siblingsOf(e agent.Endpoint) []agent.Endpoint {
	all := p.Directory.EndpointsWith(func(o *agent.Endpoint) bool { return o.Key == e.Key && isUp(*o) })
	slices.SortStableFunc(all, func(a, b agent.Endpoint) int { return cmp.Compare(a.Position, b.Position) })
	return all
}

func isUp(e agent.Endpoint) bool { return api.Endpoint{State: string(e.State)}.Up() }

// isOutgoingEndpoint reports whether a container's routes should choose the endpoint e to reach the given address.
// siblings lists all endpoints of that container. The answer assumes that the sending socket is not bound to a source
// address.
func (p *parts) isOutgoingEndpoint(e agent.Endpoint, siblings []agent.Endpoint, to netip.Addr) bool {
	n, inside := p.networkOf(to)
	if !inside {
		return e.DefaultRoute
	}
	var t topology
	p.View(func(s *ipam.State) { t = topologyOf(s) })
	best := slices.MinFunc(siblings, func(a, b agent.Endpoint) int {
		return cmp.Compare(t.route(a.Network, n.Name), t.route(b.Network, n.Name))
	})
	return best.Address == e.Address && t.route(e.Network, n.Name) <= granted
}
