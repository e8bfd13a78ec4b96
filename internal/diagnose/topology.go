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
func (t topology) pair(from, to place) (src, dst place) {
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

// alternatives returns the places that the user may have meant by p. A container has one endpoint per network, so its
// name can match several endpoints. If p has no such list, as for a host, the result is p alone.
func (p place) alternatives() []place {
	if len(p.endpoints) == 0 {
		return []place{p}
	}
	return p.endpoints
}

// byContainer groups endpoints by container, and returns the first working endpoint of each container. The endpoints
// field of each result lists the container's alternative endpoints.
func byContainer(all []place) (out []place) {
	type key struct {
		node                 ipam.NodeID
		namespace, container string
	}
	index := map[key]int{}
	for _, p := range all {
		k := key{p.node, p.ref.Namespace, p.ref.Container}
		if _, ok := index[k]; !ok {
			index[k], out = len(out), append(out, p)
		}
		out[index[k]].endpoints = append(out[index[k]].endpoints, p)
	}
	for i := range out {
		list := out[i].endpoints
		// Sort the endpoints in the order of the container's networks. The position field gives that order, but only
		// for local endpoints. For another node's endpoints, sort by interface name, with eth2 before eth10.
		slices.SortStableFunc(list, func(a, b place) int {
			return cmp.Or(cmp.Compare(a.position, b.position), cmp.Compare(len(a.ref.Ifname), len(b.ref.Ifname)), cmp.Compare(a.ref.Ifname, b.ref.Ifname))
		})
		if broken := func(p place) bool { return p.down != "" || !p.address.IsValid() }; slices.ContainsFunc(list, func(p place) bool { return !broken(p) }) {
			list = slices.DeleteFunc(list, broken)
		}
		out[i] = list[0]
		out[i].endpoints = list
	}
	return out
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
