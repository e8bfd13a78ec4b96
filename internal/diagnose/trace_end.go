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
	"stellar.io/stellar/ipam"
)

// traceEnd is an end, and the node to ask about it.
type traceEnd struct {
	api.TraceEnd
	id       ipam.NodeID
	hostPort string     // of the node's port
	ip       netip.Addr // of the node, on its link
	byName   bool       // it was named, not given by its address
	client   bool       // see clientNamespace
	// service is the compose service of a container, or nil. If the service has no endpoint, id is empty.
	service *api.ServiceInstance
	// Of a container without an address: what the agent says of it.
	state, reason, rejectCode string
}

// hostOf returns the IP address of a node's host:port.
func hostOf(hostPort string) netip.Addr {
	a, _ := netip.ParseAddrPort(hostPort) // invalid: the zero address
	return a.Addr()
}

// traceEnds finds what an operator has typed: addresses, or names that `stellar ping` takes, too.
// A container's name stands for its endpoint towards the other end.
func (b *Backend) traceEnds(ctx context.Context, d directory, p *parts, s api.TraceSpec) (from, to traceEnd, err error) {
	find := func(ref string) (place, error) {
		at, err := d.findWithServices(ref)
		if _, notAddress := api.ParseAddress(ref); notAddress == nil {
			return at, nil // endAt says what is wrong with it
		}
		return at, err
	}
	if d.asker, err = find(s.From); err != nil {
		return from, to, err
	}
	if d, err = b.forTarget(d, p, s.To); err != nil {
		return from, to, err
	}
	dst, err := find(s.To)
	if err != nil {
		return from, to, err
	}
	src, dst := d.pair(d.asker, dst)
	if from, err = b.traceEnd(ctx, p, s.From, src); err == nil {
		to, err = b.traceEnd(ctx, p, s.To, dst)
	}
	if to.Kind == api.TraceOutside && to.Address == d.askersHost { // The cluster does not know the gateways of Docker's bridges.
		to = traceEnd{TraceEnd: api.TraceEnd{Kind: api.TraceHost, Node: from.Node, Address: to.Address}, id: from.id, hostPort: from.hostPort, ip: from.ip}
	}
	from.service, to.service = d.serviceAt(src), d.serviceAt(dst)
	return from, to, err
}

// traceEnd returns the end for ref, which the directory has found at a place.
func (b *Backend) traceEnd(ctx context.Context, p *parts, ref string, at place) (out traceEnd, err error) {
	if a, err := api.ParseAddress(ref); err == nil {
		return p.endAt(ctx, b, a)
	}
	if at.service != nil {
		return traceEnd{TraceEnd: trace.ServiceEnd(*at.service)}, nil
	}
	if at.client {
		return p.endAt(ctx, b, at.address)
	}
	p.View(func(s *ipam.State) {
		if m, ok := s.Node(at.node); ok {
			out = endOn(s, m)
			out.TraceEnd, out.byName = api.TraceEnd{Kind: api.TraceHost, Node: m.Name, Address: out.ip}, true
		}
	})
	switch {
	case out.id == "":
		return out, api.Errorf(api.CodeNotFound, "node %s of %q is gone", at.node, ref).WithHint("`stellar node ls` lists the nodes")
	case at.ref != (api.EndpointRef{}):
		out.Kind, out.Namespace, out.Container, out.Address = api.TraceContainer, at.ref.Namespace, at.ref.Container, at.address
		out.state, out.reason, out.rejectCode = at.state, at.reason, at.rejectCode
	case out.id == b.id.ID && !out.Address.IsValid():
		out.Address = p.Subnet.Gateway()
	}
	return out, nil
}

func endOn(s *ipam.State, m ipam.Node) traceEnd {
	address := m.Address
	if _, hostPort, ok := strings.Cut(address, "@"); ok {
		address = hostPort
	}
	return traceEnd{id: m.ID, hostPort: address, ip: cmp.Or(s.LinkOf(m), hostOf(address))}
}

// isLinkReached reports whether self reaches m at the address that m has on its link.
func isLinkReached(s *ipam.State, self ipam.NodeID, m ipam.Node) bool {
	at := dialAddress(s, self, m).Addr()
	return at == s.LinkOf(m) || at.Is6()
}

// endAt finds who has an address. For one in the cluster's IPv6 prefix, the end has the IPv4 address.
func (p *parts) endAt(ctx context.Context, b *Backend, a netip.Addr) (out traceEnd, err error) {
	if v4, mapped := p.prefix().IPv4(a); mapped {
		if out, err = p.endAt(ctx, b, v4); err == nil && (out.Kind == api.TraceOutside || !p.isClusterAddress(v4)) {
			err = api.Errorf(api.CodeNotFound, "no container or node has the address %s", a).WithHint("`stellar endpoint ls` lists the containers")
		}
		return out, err
	}
	if local := p.Directory.EndpointsWith(func(e *agent.Endpoint) bool { return e.ConnectedAddress == a }); a.IsValid() && len(local) > 0 {
		a = local[0].Address // Other nodes know a container of a connected network only by its lease.
	}
	out.TraceEnd = api.TraceEnd{Kind: api.TraceOutside, Address: a}
	p.View(func(s *ipam.State) {
		if a.Is6() {
			if m, ok := s.Node(b.id.ID); ok && hostaddr.InterfaceOf(a) != "" {
				out = endOn(s, m)
				out.TraceEnd = api.TraceEnd{Kind: api.TraceHost, Node: m.Name, Address: a}
			}
			return
		}
		key, inside := s.SubnetOf(a)
		for m := range s.Nodes() {
			// The address of a NAT is outside, and a private one behind another NAT is not that node's here.
			if !m.Removed && s.LinkOf(m) == a && isLinkReached(s, b.id.ID, m) {
				out = endOn(s, m)
				out.TraceEnd = api.TraceEnd{Kind: api.TraceHost, Node: m.Name, Address: a}
				return
			}
		}
		if !inside {
			return
		}
		sub, ok := s.Subnet(key)
		m, known := s.Node(sub.Node)
		if !ok || !known || sub.State != ipam.Held {
			err = api.Errorf(api.CodeNotFound, "no node has the subnet %s of %s", key.Prefix, a).WithHint("`stellar ipam ls` shows the subnets")
			return
		}
		out = endOn(s, m)
		out.TraceEnd = api.TraceEnd{Kind: api.TraceContainer, Node: m.Name, Address: a}
		if a == reach.SubnetAddress(s, m.ID) {
			out.Kind = api.TraceHost
			return
		}
		if l, ok := s.Lease(a); ok {
			out.Namespace, out.Container = l.Owner.Namespace, l.Owner.ID
			if out.client = l.Owner.Kind == ipam.OwnerClient; out.client {
				out.Namespace = clientNamespace
			}
		}
	})
	if e, ok := p.endpointAt(a); ok && err == nil {
		out.Namespace, out.Container = e.Key.Namespace, e.Key.ID
	}
	if err == nil && out.Kind == api.TraceContainer && out.Container == "" && out.id != b.id.ID {
		out.Namespace, out.Container = p.dockerAddressOwner(ctx, out)
	}
	if err == nil && out.Kind == api.TraceContainer && out.Container == "" {
		return out, api.Errorf(api.CodeNotFound, "no container or node has the address %s", a).WithHint("`stellar ipam show " + a.String() + "` shows its state")
	}
	return out, err
}

// dockerAddressOwner asks an end's node which container has its address from Docker, which is not replicated.
func (p *parts) dockerAddressOwner(ctx context.Context, end traceEnd) (namespace, container string) {
	ctx, cancel := context.WithTimeout(ctx, membership.RelayTimeout)
	defer cancel()
	c, err := p.Relay(ctx, end.id, end.hostPort)
	if err != nil {
		return "", ""
	}
	list, _ := c.Endpoints(ctx, "") // none after an error
	if i := slices.IndexFunc(list, func(e api.Endpoint) bool { return e.DockerAddress == end.Address }); i >= 0 {
		return list[i].Namespace, list[i].Container
	}
	return "", ""
}

func (p *parts) isClusterAddress(a netip.Addr) bool {
	_, inside := p.networkOf(a)
	return inside
}

// endpointAt returns this node's endpoint with an address.
func (p *parts) endpointAt(a netip.Addr) (agent.Endpoint, bool) {
	var other agent.Endpoint
	found := false
	for _, e := range p.Directory.Endpoints() {
		if e.Address != a && e.DockerAddress != a {
			continue
		}
		if e.PID > 0 && e.State != agent.StateShared {
			return e, true
		}
		other, found = e, true
	}
	return other, found
}
