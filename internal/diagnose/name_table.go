package diagnose

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// entry is a possible source or destination: a node's host, a container's endpoint, a laptop or phone, a compose service
// without an endpoint, or an address outside the cluster.
type entry struct {
	name        string      // for messages: NAMESPACE/ID, the node's name, or the address
	node        ipam.NodeID // empty for an address outside the cluster
	nodeAddress string      // the host:port of that node's agent; empty for this node's endpoints
	address     netip.Addr  // zero if there is none
	network     string      // the network of the address, if it has one

	subnetAddress netip.Addr           // a host's address in its subnet, from which its IPv6 address follows
	isClient      bool                 // a laptop or phone of the node
	service       *api.ServiceInstance // a compose service without an endpoint

	// The remaining fields describe a container's endpoint.
	ref         api.EndpointRef
	engineName  string   // the name that Docker or nerdctl has given the container, if it is known
	dnsNames    []string // the full names
	project     string
	serviceName string // the service in DNS
	// endpoints lists all endpoints of the container that match the typed name; see groupByContainer.
	endpoints []entry

	// Only this node's endpoints have the remaining fields.
	down                      string // why the endpoint carries no packets; empty if it does
	state, reason, rejectCode string
	position                  int // of the network among the container's networks
}

func (e entry) isContainer() bool { return e.ref != api.EndpointRef{} }

// shortName returns the name by which users know a container or a client.
func (e entry) shortName() string {
	var dnsName string
	if len(e.dnsNames) > 0 {
		dnsName, _, _ = strings.Cut(e.dnsNames[0], ".")
	}
	return cmp.Or(e.engineName, dnsName, e.name)
}

// nameTable holds everything that an argument of `stellar trace` or `stellar ping` can mean. It lasts for one request.
// Copies are cheap, and share the answers of the other nodes.
type nameTable struct {
	topology
	nodes, endpoints, clients []entry
	localContainers           map[events.Key]string // the names of all containers of this node's containerd
	localNode                 ipam.NodeID
	prefix                    ula.Prefix // zero while IPv6 is off

	// source decides between containers of one name. It is this node's host until the request's source is known.
	source entry

	nodeName func(ipam.NodeID) string
	serves   func(network, node string) bool // netmode.Serves
	// These functions ask all nodes at their first call, so a lookup calls them only if it must.
	remoteEndpoints func() []api.Endpoint // nil in a forwarded request
	services        func() []api.ServiceInstance
	reports         func() netmode.View
}

// nameTable returns the names for one request. A forwarded request is about this node, so it gets only this node's names.
func (b *Backend) nameTable(ctx context.Context, p *parts) nameTable {
	_, isForwarded := server.Forwarded(ctx)
	t := nameTable{
		localContainers: p.Directory.Names(), localNode: b.id.ID, prefix: p.prefix(), source: entry{node: b.id.ID},
		nodeName: p.NameOf, serves: p.serves,
	}
	p.View(func(s *ipam.State) {
		t.topology = topologyOf(s)
		for c, l := range s.Clients() {
			t.clients = append(t.clients, entry{
				name: routes.ClientPeer(c.Name), node: l.Node, address: l.Addr, network: l.Subnet.Network, isClient: true,
			})
		}
		for node := range s.Nodes() {
			if !node.Removed && (!isForwarded || node.ID == b.id.ID) {
				t.addNode(s, node)
			}
		}
	})
	for _, e := range p.Directory.Endpoints() {
		t.endpoints = append(t.endpoints, localEntry(b.id.ID, e))
	}
	list := sync.OnceValue(func() api.ServiceList {
		list, _ := b.node.Services(ctx, "") // Without the list, names still lead to endpoints.
		return list
	})
	t.reports = sync.OnceValue(func() netmode.View { return netmode.ViewOf(list()) })
	t.services = func() []api.ServiceInstance { // Labelled containers are found by their endpoints.
		return filter(list().Items, func(s api.ServiceInstance) bool { return s.Project != "" })
	}
	if !isForwarded {
		t.remoteEndpoints = sync.OnceValue(func() []api.Endpoint {
			all, _, _ := b.node.EndpointsElsewhere(ctx) // The containers of a silent node keep their replicated names.
			return all
		})
	}
	return t
}

// addNode adds a node's host, and the endpoints of another node as the replicated state has them.
func (t *nameTable) addNode(s *ipam.State, node ipam.Node) {
	t.nodes = append(t.nodes, entry{
		name: node.Name, node: node.ID, nodeAddress: node.Address,
		address: hostTarget(s, node), subnetAddress: reach.SubnetAddress(s, node.ID),
	})
	if node.ID == t.localNode {
		return
	}
	for subnet := range s.SubnetsOf(node.ID) {
		for l := range s.Leases(subnet.SubnetKey) {
			if l.State != ipam.Cooling && l.Owner.Kind != ipam.OwnerClient {
				t.endpoints = append(t.endpoints, leaseEntry(node, l, s.LeaseNames(l)).withService(s.Service(l).Name))
			}
		}
	}
}

// hostTarget returns an address at which all nodes reach a node's host. Behind a NAT, that is its address in its subnet.
func hostTarget(s *ipam.State, node ipam.Node) netip.Addr {
	facts, _ := s.Facts(node.ID)
	advertised, inSubnet := hostOf(node.Address), reach.SubnetAddress(s, node.ID)
	isBehindNAT := facts.Hidden || facts.UnreachedFrom != "" || advertised != facts.Link
	hasTunnel := facts.Key != [32]byte{}
	if isBehindNAT && hasTunnel && inSubnet.IsValid() {
		return inSubnet
	}
	return advertised
}

// hostOf returns the IP address in a node's host:port, or the zero address.
func hostOf(hostPort string) netip.Addr {
	a, _ := netip.ParseAddrPort(hostPort)
	return a.Addr()
}

// leaseEntry describes another node's endpoint. Only that node knows whether the endpoint is up.
func leaseEntry(node ipam.Node, l ipam.Lease, names ipam.LeaseNames) entry {
	ref := api.EndpointRef{Namespace: l.Owner.Namespace, Container: l.Owner.ID, Ifname: l.Owner.Interface}
	return entry{
		name: ref.String(), node: node.ID, nodeAddress: node.Address, address: l.Addr, network: l.Subnet.Network,
		ref: ref, dnsNames: dnsNames(l, names), project: names.Project,
	}
}

func localEntry(node ipam.NodeID, e agent.Endpoint) entry {
	lease := ipam.Lease{Owner: ipam.Owner{ID: e.Key.ID}, Hostname: e.Hostname, Subnet: ipam.SubnetKey{Network: e.Network}}
	local := entry{
		name: e.Key.String(), node: node, address: e.Address, network: e.Network,
		ref:        api.EndpointRef{Namespace: e.Key.Namespace, Container: e.Key.ID, Ifname: e.Ifname},
		engineName: e.Name, dnsNames: dnsNames(lease, e.Names), project: e.Names.Project,
		state: string(e.State), reason: e.Reason, rejectCode: e.RejectCode, position: e.Position,
	}
	if !isUp(e) {
		local.down = strings.TrimSuffix(local.state+": "+e.Reason, ": ")
	}
	return local.withService(e.Service)
}

// dnsNames returns a container's own names and aliases, in full.
func dnsNames(l ipam.Lease, names ipam.LeaseNames) (full []string) {
	h, ok := zone.NewHost(l, ipam.Service{}, names)
	if !ok || h.Network == "" {
		return nil
	}
	for _, name := range slices.Concat([]string{h.Name}, h.Secondary, h.Aliases) {
		full = append(full, zone.FullName(name, "", h.Network))
	}
	return full
}

// withService adds the name of an endpoint's service, which may be empty.
func (e entry) withService(name string) entry {
	e.serviceName = name
	if full := zone.FullName(name, "", e.network); full != "" {
		e.dnsNames = append(e.dnsNames, full)
	}
	return e
}
