package diagnose

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/ipam"
)

// traceEnd is the source or the destination of a trace, together with the node that can inspect it.
type traceEnd struct {
	api.TraceEnd
	// These fields are zero for an address outside the cluster, and for a compose service without an endpoint.
	nodeID      ipam.NodeID
	nodeAddress string     // the host:port of the node's agent
	nodeIP      netip.Addr // the node's address on its link

	byName   bool                 // The user has typed a name, so the trace may choose among a host's addresses.
	isClient bool                 // a laptop or phone; see clientNamespace
	service  *api.ServiceInstance // a container's compose service, or nil
	endpoint trace.Endpoint       // the agent's reason why a local container has no address
}

// hostEnd returns a node's host, at the address that it has on its link.
func hostEnd(s *ipam.State, node ipam.Node) traceEnd {
	address := node.Address
	if _, hostPort, ok := strings.Cut(address, "@"); ok {
		address = hostPort
	}
	ip := cmp.Or(s.LinkOf(node), hostOf(address))
	return traceEnd{
		TraceEnd: api.TraceEnd{Kind: api.TraceHost, Node: node.Name, Address: ip},
		nodeID:   node.ID, nodeAddress: address, nodeIP: ip,
	}
}

// hostAt returns the host of e's node, at the given address.
func (e traceEnd) hostAt(address netip.Addr) traceEnd {
	return traceEnd{
		TraceEnd: api.TraceEnd{Kind: api.TraceHost, Node: e.Node, Address: address},
		nodeID:   e.nodeID, nodeAddress: e.nodeAddress, nodeIP: e.nodeIP,
	}
}

// traceEndOf returns the source or destination for a typed argument and its entry.
func (b *Backend) traceEndOf(ctx context.Context, p *parts, typed string, e entry) (traceEnd, error) {
	if address, err := api.ParseAddress(typed); err == nil {
		return b.traceEndAt(ctx, p, address)
	}
	if e.isClient {
		return b.traceEndAt(ctx, p, e.address)
	}
	if e.service != nil {
		return traceEnd{TraceEnd: trace.ServiceEnd(*e.service)}, nil
	}
	var end traceEnd
	p.View(func(s *ipam.State) {
		if node, exists := s.Node(e.node); exists {
			end = hostEnd(s, node)
		}
	})
	if end.nodeID == "" {
		return end, api.Errorf(api.CodeNotFound, "node %s of %q is gone", e.node, typed).
			WithHint("`stellar node ls` lists the nodes")
	}
	end.byName = true
	if e.isContainer() {
		end.Kind, end.Address = api.TraceContainer, e.address
		end.Namespace, end.Container = e.ref.Namespace, e.ref.Container
		end.endpoint = trace.Endpoint{State: e.state, Reason: e.reason, RejectCode: e.rejectCode}
	} else if end.nodeID == b.id.ID && !end.Address.IsValid() {
		end.Address = p.Subnet.Gateway()
	}
	return end, nil
}

// traceEndAt returns the container, client or host that has an address, or else an end outside the cluster. For an address
// in the cluster's IPv6 prefix, the result has the corresponding IPv4 address.
func (b *Backend) traceEndAt(ctx context.Context, p *parts, typed netip.Addr) (traceEnd, error) {
	address := p.leasedAddress(typed)
	if ipv4, isMapped := p.prefix().IPv4(typed); isMapped {
		if !p.isClusterAddress(ipv4) {
			return traceEnd{}, errUnusedAddress(typed, "`stellar endpoint ls` lists the containers")
		}
		address = ipv4
	}
	var end traceEnd
	var err error
	p.View(func(s *ipam.State) { end, err = ownerOfAddress(s, b.id.ID, address) })
	if err != nil || end.Kind != api.TraceContainer {
		return end, err
	}
	// Docker's addresses are not replicated, and neither is a provisional lease. Only the container's node knows them.
	if e, isLocal := p.endpointAt(address); isLocal {
		end.Namespace, end.Container = e.Key.Namespace, e.Key.ID
	}
	if end.Container == "" && end.nodeID != b.id.ID {
		end.Namespace, end.Container = p.dockerAddressOwner(ctx, end)
	}
	if end.Container == "" {
		return end, errUnusedAddress(address, "`stellar ipam show "+address.String()+"` shows its state")
	}
	return end, nil
}

func errUnusedAddress(address netip.Addr, hint string) error {
	return api.Errorf(api.CodeNotFound, "no container or node has the address %s", address).WithHint(hint)
}

// leasedAddress translates Docker's address of a local container in a connected network to its Stellar address, by which
// other nodes know it. It returns any other address unchanged.
func (p *parts) leasedAddress(address netip.Addr) netip.Addr {
	local := p.Directory.EndpointsWith(func(e *agent.Endpoint) bool { return e.ConnectedAddress == address })
	if len(local) == 0 {
		return address
	}
	return local[0].Address
}

// ownerOfAddress looks up an address in the replicated state, as the node self sees it. If the address is in a node's
// subnet but has no lease, the result is a container without a name.
func ownerOfAddress(s *ipam.State, self ipam.NodeID, address netip.Addr) (traceEnd, error) {
	if node, found := nodeWithAddress(s, self, address); found {
		return hostEnd(s, node).hostAt(address), nil
	}
	key, isInCluster := s.SubnetOf(address)
	if address.Is6() || !isInCluster {
		return traceEnd{TraceEnd: api.TraceEnd{Kind: api.TraceOutside, Address: address}}, nil
	}
	subnet, _ := s.Subnet(key)
	node, hasNode := s.Node(subnet.Node)
	if !hasNode || subnet.State != ipam.Held {
		return traceEnd{}, api.Errorf(api.CodeNotFound, "no node has the subnet %s of %s", key.Prefix, address).
			WithHint("`stellar ipam ls` shows the subnets")
	}
	end := hostEnd(s, node).hostAt(address)
	if address == reach.SubnetAddress(s, node.ID) {
		return end, nil
	}
	lease, _ := s.Lease(address)
	end.Kind, end.Namespace, end.Container = api.TraceContainer, lease.Owner.Namespace, lease.Owner.ID
	if lease.Owner.Kind == ipam.OwnerClient {
		end.isClient, end.Namespace = true, clientNamespace
	}
	return end, nil
}

// nodeWithAddress returns the node that self reaches at an address of that node's link. The address of a NAT belongs to no
// node, and neither does a private address behind another NAT. Of IPv6 addresses, only this host's own are known.
func nodeWithAddress(s *ipam.State, self ipam.NodeID, address netip.Addr) (ipam.Node, bool) {
	if address.Is6() {
		node, exists := s.Node(self)
		return node, exists && hostaddr.InterfaceOf(address) != ""
	}
	for node := range s.Nodes() {
		if node.Removed || s.LinkOf(node) != address {
			continue
		}
		if dialed := dialAddress(s, self, node).Addr(); dialed == address || dialed.Is6() {
			return node, true
		}
	}
	return ipam.Node{}, false
}

// dockerAddressOwner asks another node which of its containers has an address from Docker. The results are empty if none
// has, or if the node does not answer.
func (p *parts) dockerAddressOwner(ctx context.Context, end traceEnd) (namespace, container string) {
	ctx, cancel := context.WithTimeout(ctx, membership.RelayTimeout)
	defer cancel()
	c, err := p.Relay(ctx, end.nodeID, end.nodeAddress)
	if err != nil {
		return "", ""
	}
	list, _ := c.Endpoints(ctx, "") // The list is empty after an error.
	if i := slices.IndexFunc(list, func(e api.Endpoint) bool { return e.DockerAddress == end.Address }); i >= 0 {
		return list[i].Namespace, list[i].Container
	}
	return "", ""
}

func (p *parts) isClusterAddress(address netip.Addr) bool {
	_, inside := p.networkOf(address)
	return inside
}

// endpointAt returns this node's endpoint with a Stellar address or a Docker address. If several containers share the
// address, it prefers the running one that owns the interface.
func (p *parts) endpointAt(address netip.Addr) (agent.Endpoint, bool) {
	hasAddress := func(e *agent.Endpoint) bool { return e.Address == address || e.DockerAddress == address }
	ownsInterface := func(e agent.Endpoint) bool { return e.PID > 0 && e.State != agent.StateShared }
	all := prefer(p.Directory.EndpointsWith(hasAddress), ownsInterface)
	if len(all) == 0 {
		return agent.Endpoint{}, false
	}
	return all[0], true
}

// unavailableServices returns the compose services for which there is no network path to trace. Such a service either
// has no network endpoint or serves no clients.
func unavailableServices(ends ...traceEnd) (services []api.ServiceInstance) {
	for _, end := range ends {
		// A RejectCode means that the agent refused to attach the container to the network. Skip such a container: the
		// trace reports the refusal, which explains the failure better than the service's state does.
		if end.service == nil || end.endpoint.RejectCode != "" {
			continue
		}
		hasEndpoint := end.nodeID != ""
		if !hasEndpoint || inventory.IsUnavailable(*end.service) {
			services = append(services, *end.service)
		}
	}
	return services
}
