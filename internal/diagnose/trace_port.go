package diagnose

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/ipam"
)

// nodeCalled looks up a node by its name, its LAN address or its public address, and returns the node's name.
func (p *parts) nodeCalled(names nameTable, host string) (node string, ok bool) {
	_, forwarding := p.Forwards.Routes()
	address, err := api.ParseAddress(host)
	isAddress := err == nil
	for _, m := range forwarding.Machines {
		if isAddress && (m.Link == address || m.Public == address) {
			return m.Name, true
		}
	}
	for _, n := range names.nodes {
		hasAddress := isAddress && hostOf(n.nodeAddress) == address
		if hasAddress || n.name == host {
			return n.name, true
		}
	}
	return "", false
}

// tracePort traces the source's connection through a forwarded port.
func (r traceRequest) tracePort(ctx context.Context, node, port string) (api.Trace, error) {
	if r.from.err != nil {
		return api.Trace{}, r.from.err
	}
	if address, err := api.ParseAddress(r.from.name); err == nil {
		return r.tracePortFrom(ctx, entry{address: address}, node, port)
	}
	from := r.from.entry
	if s := r.names.serviceOf(from); s != nil && (from.service != nil || inventory.IsUnavailable(*s)) {
		return trace.Unavailable(trace.ServiceEnd(*s), api.TraceEnd{Kind: api.TraceHost, Node: node}, *s), nil
	}
	if err := from.checkSource(); err != nil {
		return api.Trace{}, err
	}
	hasWayOut := func(e entry) bool { return !r.p.Networks.Internal(e.network) }
	if i := slices.IndexFunc(from.endpoints, hasWayOut); i >= 0 {
		from = from.endpoints[i]
	}
	return r.tracePortFrom(ctx, from, node, port)
}

// tracePortFrom builds the trace from the port's status in `stellar port ls`, as it applies to one client.
func (r traceRequest) tracePortFrom(ctx context.Context, from entry, node, port string) (api.Trace, error) {
	if from.address.Is6() {
		return api.Trace{}, api.Errorf(api.CodeInvalid, "forwarded ports serve IPv4 clients only")
	}
	_, d := r.p.Forwards.Routes()
	query, seenAs := api.PortForwardQuery{Probe: true, Client: from.address}, ""
	stored, _ := portadmin.Find(d.Ports, node, port) // A missing port is reported below.
	isOnListener := from.isContainer() && from.node == d.ByName(node).ID
	isVisitor := isOnListener && d.IsVisitor(stored, r.p.networksAtHost(from))
	if !isVisitor && stored.AllowFrom != "" && from.node != "" {
		query.Client, seenAs = addressAtListener(d, from, stored)
	}
	all, err := r.b.node.PortForwards(ctx, query)
	if err != nil {
		return api.Trace{}, err
	}
	_, d = r.p.Forwards.Routes() // The query has waited for the latest ports.
	stored, err = portadmin.Find(d.Ports, node, port)
	i := slices.IndexFunc(all, func(f api.PortForward) bool { return portadmin.Is(f, stored) })
	if err != nil || i < 0 {
		return api.Trace{}, api.Errorf(api.CodeNotFound, "node %.64s does not forward port %.48s", node, port).
			WithHint("`stellar port ls` lists the forwarded ports; for a published port, trace to its container")
	}
	f := all[i]
	problem := containerProblem(from, r.p.Networks.Internal(from.network), f)
	if problem == nil && isVisitor {
		problem = visitorProblem(from, d.ByName(node).InternetAddress(), f)
	}
	if problem != nil {
		f.Problem = problem
		return trace.Port(from.address, f), nil
	}
	t := withTargetService(trace.Port(from.address, f), f, r.names.services())
	if seenAs != "" {
		return trace.WithUnknownClient(t, f, seenAs), nil
	}
	return t, nil
}

// addressAtListener returns the address under which the listening node sees a container or a node that dials the
// listener's own address. If that address is not known, it returns a description instead.
func addressAtListener(d forwards.Directory, from entry, f ipam.PortForward) (client netip.Addr, description string) {
	source, listener := d.ByID(from.node), f.Node
	switch {
	case source.Name == listener && f.Private && from.mayBeConnected():
		return netip.Addr{}, "its address in Docker's network"
	case source.Name == listener:
		return from.address, ""
	case source.Link.Is4() && source.Link == source.Public:
		return source.Link, ""
	}
	return netip.Addr{}, "the public or LAN address of node " + source.Name
}

// containerProblem explains why this particular container cannot reach a forwarded port. It returns nil if the
// container reaches the port like any other client.
func containerProblem(from entry, internal bool, f api.PortForward) *api.CheckFinding {
	problem := api.CheckFinding{Severity: api.SeverityError, Code: cause.PortForward, Node: f.Node, Subject: from.name}
	switch {
	case internal:
		problem.Message = fmt.Sprintf("%s is only in internal networks, which do not reach the ports of hosts; the fix lets every container of %s out", from.name, from.network)
		problem.Mend = egressFix(from.network)
	case from.name == f.Container && f.Node == f.TargetNode:
		problem.Message = fmt.Sprintf("%s runs on node %s, where it does not reach its own forwarded port", from.name, f.Node)
		problem.Mend = "let it connect to " + f.Destination()
	default:
		return nil
	}
	return &problem
}

// visitorProblem explains why a port refuses a container that counts as a visitor from the listener's public address. It
// returns nil if the port admits the container.
func visitorProblem(from entry, public netip.Addr, f api.PortForward) *api.CheckFinding {
	problem := api.CheckFinding{Severity: api.SeverityError, Node: f.Node, Subject: from.name}
	problem.Message = fmt.Sprintf("%s counts as a visitor from the public address of node %s, but ", from.shortName(), f.Node)
	if !public.IsValid() {
		problem.Code, problem.Mend = cause.PathClosed, fmt.Sprintf("stellar network allow %s %s", from.network, f.Network)
		if f.Count == 1 {
			problem.Mend += fmt.Sprintf(" --port %s/%d", f.Protocol, f.ContainerPort)
		}
		problem.Message += fmt.Sprintf("Stellar does not know that address; the fix gives all of network %s a grant to network %s", from.network, f.Network)
		return &problem
	}
	unlisted := portadmin.UnlistedFinding(f, public)
	if unlisted.Code == "" {
		return nil
	}
	problem.Code, problem.Mend = unlisted.Code, unlisted.Mend
	problem.Message += unlisted.Message + "; the fix admits all containers of that node"
	return &problem
}

// networksAtHost returns the networks by which a container's host recognises its calls. The host does not recognise a
// labelled container that calls through another program's interface.
func (p *parts) networksAtHost(container entry) (names []string) {
	for _, at := range container.alternatives() {
		if e, _ := p.endpointAt(at.address); !e.Secondary || e.ConnectedNetwork != "" {
			names = append(names, at.network)
		}
	}
	return names
}

// withTargetService extends the trace of a forwarded port with the state of the target service.
func withTargetService(t api.Trace, f api.PortForward, all []api.ServiceInstance) api.Trace {
	samePort := func(o api.PortForward) bool { return o.Node == f.Node && o.Listen() == f.Listen() }
	targets := filter(all, func(s api.ServiceInstance) bool {
		if f.Container != "" {
			return api.ParseEndpointRef(f.Container).Container == s.Container
		}
		return slices.ContainsFunc(s.ForwardedPorts, samePort)
	})
	if len(targets) == 0 {
		return t
	}
	target := slices.MinFunc(targets, inventory.CompareUsability)
	// Do not blame the service if the port has an unrelated problem, such as a firewall rule or an unreachable agent.
	serviceExplainsPort := f.Problem == nil || f.Problem.Code == cause.PortForward || f.Problem.Code == cause.PortSilent
	if inventory.IsUnavailable(target) && serviceExplainsPort {
		return trace.PortToUnavailable(t, f, target)
	}
	return trace.WithServices(t, nil, &target)
}
