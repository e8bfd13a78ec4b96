package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/engine/docker/plainnet"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// place is what a person named: where packets come from or go to.
type place struct {
	node        ipam.NodeID     // whose it is; "": an address that is nobody's here
	hostPort    string          // where that node is reached; "": not known, or this node
	ref         api.EndpointRef // zero: the node's host, or nobody's
	address     netip.Addr      // zero: it has none
	name        string          // for people: NAMESPACE/ID, the node's name, or the address
	called      string          // what nerdctl calls the container; "": not known
	dnsNames    []string        // in full; they need not be unique
	down        string          // why the endpoint carries no packets; "": it does
	network     string          // of the address; "": none
	project     string          // its compose project
	serviceName string          // its DNS service; "": none
	client      bool            // a WireGuard client of node
	// subnetAddress is a host's address in its subnet, from which its IPv6 address follows.
	subnetAddress netip.Addr
	// endpoints are those of its container that the typed name fits; see byContainer.
	endpoints []place
	// service is set for a compose service without an endpoint; see findWithServices.
	service *api.ServiceInstance
	// Of an endpoint of this node.
	state, reason, rejectCode string
	position                  int
}

// directory is what names are looked up in.
type directory struct {
	nodes     []place // hosts
	endpoints []place
	clients   []place
	nodeName  func(ipam.NodeID) string
	// elsewhere asks the other nodes what nerdctl calls their containers, which is not
	// replicated; nil: nobody is asked.
	elsewhere func() []api.Endpoint
	// services asks all nodes for their compose services, once.
	services func() []api.ServiceInstance
	// containers returns those services and Docker's other containers, with their plain networks.
	containers func() plainnet.Containers
	// modes returns those containers with what else explains their network modes.
	modes func() netmode.View
	topology
	prefix ula.Prefix // zero while IPv6 is off
	// asker is where packets come from. A name that several containers have means the one that it sees.
	asker place
	// askersHost is the address by which the asker reaches its own host, if the trace follows the name for that host.
	askersHost netip.Addr
	// preferred is the node whose container wins among namesakes that fit equally well. If it is empty, such a name is
	// ambiguous.
	preferred ipam.NodeID
}

// directory returns what the names in a request of ctx may mean. Who passes a request
// on has looked everywhere already: then it is about this node.
func (b *Backend) directory(ctx context.Context, p *parts) directory {
	_, forwarded := server.Forwarded(ctx)
	d := b.names(p, forwarded)
	reports := sync.OnceValue(func() api.ServiceList {
		list, _ := b.node.Services(ctx, "") // without reports, names still lead to endpoints
		return list
	})
	// A trace finds labelled containers by their endpoints, and needs the reports only for compose.
	d.services = func() []api.ServiceInstance {
		return filter(reports().Items, func(s api.ServiceInstance) bool { return s.Project != "" })
	}
	d.modes = sync.OnceValue(func() netmode.View { return netmode.ViewOf(reports()) })
	d.containers = func() plainnet.Containers { return d.modes().Containers }
	if !forwarded {
		d.elsewhere = sync.OnceValue(func() []api.Endpoint {
			all, _, _ := b.node.EndpointsElsewhere(ctx) // a node that is silent has its names, and no network to reach
			return all
		})
	}
	return d
}

// names returns what names may mean: on this node what the agent knows, elsewhere,
// unless only this node counts, what is replicated.
func (b *Backend) names(p *parts, onlyHere bool) directory {
	d := directory{nodeName: p.NameOf, prefix: p.prefix()}
	p.View(func(s *ipam.State) {
		d.topology = topologyOf(s)
		for c, l := range s.Clients() {
			d.clients = append(d.clients, place{node: l.Node, address: l.Addr, name: routes.ClientPeer(c.Name), network: l.Subnet.Network, client: true})
		}
		for m := range s.Nodes() {
			if m.Removed || onlyHere && m.ID != b.id.ID {
				continue
			}
			d.nodes = append(d.nodes, place{node: m.ID, hostPort: m.Address, address: hostTarget(s, m), subnetAddress: reach.SubnetAddress(s, m.ID), name: m.Name})
			if m.ID == b.id.ID {
				continue
			}
			for sub := range s.SubnetsOf(m.ID) {
				for l := range s.Leases(sub.SubnetKey) {
					if l.State != ipam.Cooling && l.Owner.Kind != ipam.OwnerClient {
						d.endpoints = append(d.endpoints, leasePlace(m, l, s.LeaseNames(l)).withService(s.Service(l).Name))
					}
				}
			}
		}
	})
	for _, e := range p.Directory.Endpoints() {
		at := place{
			node: b.id.ID, ref: api.EndpointRef{Namespace: e.Key.Namespace, Container: e.Key.ID, Ifname: e.Ifname}, address: e.Address, name: e.Key.String(), called: e.Name,
			dnsNames: dnsNames(ipam.Lease{Owner: ipam.Owner{ID: e.Key.ID}, Hostname: e.Hostname, Subnet: ipam.SubnetKey{Network: e.Network}}, e.Names),
			state:    string(e.State), reason: e.Reason, rejectCode: e.RejectCode, network: e.Network, project: e.Names.Project, position: e.Position,
		}
		if !isUp(e) {
			at.down = string(e.State)
			if e.Reason != "" {
				at.down += ": " + e.Reason
			}
		}
		d.endpoints = append(d.endpoints, at.withService(e.Service))
	}
	return d
}

// hostTarget returns an address at which all nodes and their containers reach the host of m. Behind
// a NAT that is the one in its subnet.
func hostTarget(s *ipam.State, m ipam.Node) netip.Addr {
	f, _ := s.Facts(m.ID)
	advertised := hostOf(m.Address)
	behindNAT := f.Hidden || f.UnreachedFrom != "" || advertised != f.Link
	if a := reach.SubnetAddress(s, m.ID); a.IsValid() && f.Key != [32]byte{} && behindNAT {
		return a
	}
	return advertised
}

// leasePlace is an endpoint of another node, as the replicated state knows it. Whether
// it is up, that node says: the state hears of it later.
func leasePlace(node ipam.Node, l ipam.Lease, named ipam.LeaseNames) place {
	ref := api.EndpointRef{Namespace: l.Owner.Namespace, Container: l.Owner.ID, Ifname: l.Owner.Interface}
	return place{node: node.ID, hostPort: node.Address, ref: ref, address: l.Addr, name: ref.String(), dnsNames: dnsNames(l, named), network: l.Subnet.Network, project: named.Project}
}

// dnsNames returns a container's own names and aliases, in full.
func dnsNames(l ipam.Lease, named ipam.LeaseNames) (out []string) {
	h, ok := zone.NewHost(l, ipam.Service{}, named)
	if !ok || h.Network == "" {
		return nil
	}
	for _, name := range slices.Concat([]string{h.Name}, h.Secondary, h.Aliases) {
		out = append(out, zone.FullName(name, "", h.Network))
	}
	return out
}

// withService adds the name of an endpoint's service, which may be "".
func (p place) withService(name string) place {
	p.serviceName = name
	if full := zone.FullName(name, "", p.network); full != "" {
		p.dnsNames = append(p.dnsNames, full)
	}
	return p
}

// fit is server.FitOf for the name of the place that fits best.
func (p place) fit(typed string) server.Fit {
	for _, name := range p.dnsNames {
		if fit := server.FitOf(typed, p.ref.Container, p.called, name); fit == server.FitDNS {
			return fit
		}
	}
	return server.FitOf(typed, p.ref.Container, p.called, "")
}

const hintTarget = "give a container that `stellar ps` lists, a node or an IP address"

// knownNames returns the short names of the nodes and containers, as candidates for correcting a misspelled name.
func (d directory) knownNames() (names []string) {
	for _, n := range d.nodes {
		names = append(names, n.name)
	}
	for _, e := range d.endpoints {
		names = append(names, cmp.Or(e.called, e.ref.Container))
		for _, full := range e.dnsNames {
			short, _, _ := strings.Cut(full, ".")
			names = append(names, short)
		}
	}
	return names
}

// find returns what s means: an address, an endpoint by its id, or else a node by its
// name, or else an endpoint by the name that nerdctl gave it, or else by what others reach it by, or
// else a client, or else an endpoint by the beginning of a long id; endpoints also after NAMESPACE/. More than one is a
// conflict that names them.
func (d directory) find(s string) (place, error) {
	if a, err := api.ParseAddress(s); err == nil {
		return d.at(a)
	}
	if _, err := netip.ParsePrefix(s); err == nil {
		return place{}, api.Errorf(api.CodeInvalid, "%q is a prefix, not an address", s).WithHint("give one address from the prefix")
	}
	want := api.ParseEndpointRef(s)
	var exact, nodes, called, hosts, begins []place
	for _, e := range d.endpoints {
		if want.Namespace != "" && want.Namespace != e.ref.Namespace {
			continue
		}
		switch fit := e.fit(want.Container); {
		case fit == server.FitID:
			exact = append(exact, e)
		case fit == server.FitName:
			called = append(called, e)
		case fit == server.FitDNS:
			// All containers of a pod have its hostname, and its address.
			if !slices.ContainsFunc(hosts, func(o place) bool { return o.node == e.node && o.address == e.address && e.address.IsValid() }) {
				hosts = append(hosts, e)
			}
		case fit == server.FitBeginning:
			begins = append(begins, e)
		}
	}
	if want.Namespace == "" {
		for _, n := range d.nodes {
			if n.name == s {
				nodes = append(nodes, n)
			}
		}
	}
	if len(exact)+len(nodes) == 0 && (len(called) > 0 || len(hosts)+len(begins) == 0) {
		called = append(called, d.calledElsewhere(want)...)
	}
	found := byContainer(exact)
	if slices.ContainsFunc(found, d.inAskersNamespace) {
		found = filter(found, d.inAskersNamespace)
	}
	clients := slices.DeleteFunc(slices.Clone(d.clients), func(c place) bool { return c.name != s && c.name != routes.ClientPeer(s) })
	for _, next := range [][]place{nodes, d.seenByAsker(called), d.seenByAsker(hosts), clients, byContainer(begins)} {
		if len(found) == 0 {
			found = next
		}
	}
	switch len(found) {
	case 0:
		return place{}, api.Errorf(api.CodeNotFound, "no container, node or address %.80q", s).WithHint(input.Suggest(s, d.knownNames(), hintTarget))
	case 1:
		return found[0], nil
	}
	return place{}, api.Errorf(api.CodeConflict, "%q is ambiguous, with %d matches: %s", s, len(found), d.list(found)).WithHint("give the address")
}

// seenByAsker is byContainer, but keeps only the containers that share a network with the asker, and
// of those only its project's and its namespace's, as far as there are any. In a connected network, the asker's machine comes first.
// Among the rest, d.preferred comes first.
func (d directory) seenByAsker(all []place) []place {
	shares := func(p place) bool {
		src, dst := d.pair(d.asker, p)
		return d.route(src.network, dst.network) == sameNetwork
	}
	related := func(p place) bool { return p.project != "" && p.project == d.asker.project }
	isLocal := func(p place) bool { return p.node == d.asker.node && d.asker.mayBeConnected() }
	isPreferred := func(p place) bool { return p.node == d.preferred }
	found := byContainer(all)
	for _, keep := range []func(place) bool{shares, related, d.inAskersNamespace, isLocal, isPreferred} {
		if slices.ContainsFunc(found, keep) {
			found = slices.DeleteFunc(found, func(p place) bool { return !keep(p) })
		}
	}
	return found
}

// inAskersNamespace reports whether the asker is a container, and p is one of the same containerd namespace.
func (d directory) inAskersNamespace(p place) bool {
	namespaceOf := func(p place) string { return zone.NamespaceOf(p.ref.Namespace + "/" + p.ref.Container) }
	return d.asker.ref.Container != "" && namespaceOf(p) == namespaceOf(d.asker)
}

// calledElsewhere returns the endpoints of other nodes that nerdctl knows by a name.
func (d directory) calledElsewhere(want api.EndpointRef) (out []place) {
	if d.elsewhere == nil || want.Container == "" {
		return nil
	}
	for _, there := range d.elsewhere() {
		if there.Name != want.Container || want.Namespace != "" && want.Namespace != there.Namespace {
			continue
		}
		for _, e := range d.endpoints {
			if e.ref.Namespace == there.Namespace && e.ref.Container == there.Container && e.address == there.Address {
				e.called = there.Name
				out = append(out, e)
			}
		}
	}
	return out
}

// at returns the place with an address, also where nothing is known of it.
func (d directory) at(a netip.Addr) (place, error) {
	v4, mapped := d.prefix.IPv4(a)
	for _, p := range slices.Concat(d.endpoints, d.nodes) {
		if p.address == a || mapped && cmp.Or(p.subnetAddress, p.address) == v4 {
			return p, nil
		}
	}
	return place{address: a, name: a.String()}, nil
}

// list names a few places for people.
func (d directory) list(places []place) string {
	const most = 5
	var out []string
	for i, p := range places {
		if i == most {
			out = append(out, "…")
			break
		}
		text := "node " + p.name
		if p.ref != (api.EndpointRef{}) {
			text = fmt.Sprintf("%s on node %s", p.name, d.nodeName(p.node))
			if p.called != "" {
				text = fmt.Sprintf("%s, called %s, on node %s", p.name, p.called, d.nodeName(p.node))
			}
		}
		if p.address.IsValid() {
			text += fmt.Sprintf(" (%s)", p.address)
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

// source finds what packets are to come from: an endpoint or a node.
func (d directory) source(s string) (place, error) {
	from, err := d.find(s)
	if err != nil {
		return from, err
	}
	return from, from.checkSource()
}

// checkSource returns an error if no packets can be sent from the place.
func (p place) checkSource() error {
	switch {
	case p.node == "":
		return api.Errorf(api.CodeInvalid, "%s belongs to no container and no node of this cluster", p.name).WithHint(hintTarget)
	case p.client:
		return api.Errorf(api.CodeInvalid, "cannot send from %s, which has no agent", p.name).WithHint(hintTarget)
	case p.down != "":
		return api.Errorf(api.CodeConflict, "%s has no network: it is %s", p.name, p.down).WithHint("`stellar endpoint ls -o wide` on its node says why")
	}
	return nil
}

// target finds what packets are to go to.
func (d directory) target(s string) (place, error) {
	to, err := d.find(s)
	if err == nil && !to.address.IsValid() {
		err = api.Errorf(api.CodeConflict, "%s has no address", to.name).WithHint("`stellar endpoint ls -o wide` on its node says why, `stellar node ls` shows the nodes' addresses")
		if to.down != "" {
			err = api.Errorf(api.CodeConflict, "%s has no address: it is %s", to.name, to.down).WithHint("`stellar endpoint ls -o wide` on its node says why")
		}
	}
	return to, err
}
