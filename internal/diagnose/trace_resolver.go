package diagnose

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/linux/resolvconf"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/netsetup"
)

// The name table says which container the user means by a name. A program in the source asks its resolver instead, and
// /etc/hosts or a public record can give it another address. This file makes the trace follow that address.

// resolveTimeout limits all queries for one name. A trace without an answer follows the name table.
const resolveTimeout = 3 * time.Second

// domainName matches the names that a resolver accepts. A full container ID is too long for one label.
var domainName = regexp.MustCompile(`^[\w-]{1,63}(\.[\w-]{1,63})*\.?$`)

// followResolver compares the result of traceTo with the answer of the source's resolver. If the two differ, it returns
// the trace to the resolver's answer, with a first hop that explains the difference. err is nil, or says that the name
// table lacks the name.
func (r traceRequest) followResolver(ctx context.Context, typed string, meant api.Trace, err error) (api.Trace, error) {
	if r.ipv6 || !r.names.isHostName(typed) {
		return meant, err
	}
	name, isAnswered := r.askResolver(ctx, typed)
	// A source in a plain Docker network has no endpoint. The name table may then have found a namesake, whose resolver
	// says nothing about the source.
	isNamesake := meant.From.Container != "" && meant.From.Container != name.Source.Container
	if !isAnswered || isNamesake {
		return meant, err
	}
	hasAddress := len(name.Answer.Addresses) > 0
	if err != nil && !hasAddress {
		return meant, err
	}
	if err == nil {
		name.Meant, name.Wanted, name.FullName = &meant, r.names.describeEnd(meant.To), r.names.fullNameOf(meant.To)
		name.IsOverridden = r.p.overrideTarget(r.names, typed) != typed
		if !hasAddress {
			return trace.WithUnresolvedName(meant, name), nil
		}
		if r.names.leadsTo(name.Answer, meant.To) {
			return meant, nil
		}
	}
	return r.traceResolvedName(ctx, name), nil
}

// traceResolvedName traces the path to the first address that the source's resolver has answered with.
func (r traceRequest) traceResolvedName(ctx context.Context, name trace.Name) api.Trace {
	answer := name.Answer
	isStellarsAnswer := !answer.FromHostsFile && !answer.OwnServer.IsValid()
	isOwnHost := fullName(name.Typed) == zone.OwnHostName
	if isStellarsAnswer && (isOwnHost || r.names.withoutNodeDomain(name.Typed) != name.Typed) {
		name.IsNode, name.Meant = true, nil
	}
	if isStellarsAnswer && isOwnHost {
		r.ownHost = answer.Addresses[0]
	}
	destination := answer.Addresses[0].String()
	if len(answer.Containers) > 0 { // The name table may lack Docker's address of a container.
		destination = answer.Containers[0]
	}
	t, err := r.traceAnswer(ctx, destination)
	if err != nil { // The answer is no possible destination, such as the source itself.
		t = api.Trace{From: name.Source, To: api.TraceEnd{Kind: api.TraceOutside, Address: answer.Addresses[0]}}
		name.Obstacle = err.Error()
	}
	name.Found = r.names.describeEnd(t.To)
	if node, isNode := r.p.nodeCalled(r.names, destination); isNode { // The trace may have gone on through a forwarded port.
		name.Found = "node " + node
	}
	return trace.WithResolvedName(t, name)
}

// traceAnswer traces to an address or a container that a resolver has answered with. At a node's address, a forwarded
// port comes before the programs of the host.
func (r traceRequest) traceAnswer(ctx context.Context, destination string) (api.Trace, error) {
	if destination == netsetup.RoutedGateway.String() {
		return api.Trace{}, errors.New("that address stands for the container's own host; use NODE.node as the destination instead")
	}
	if node, isNode := r.p.nodeCalled(r.names, destination); isNode && r.port != 0 {
		_, forwarding := r.p.Forwards.Routes()
		port := fmt.Sprintf("%d/tcp", r.port)
		if _, err := portadmin.Find(forwarding.Ports, node, port); err == nil {
			return r.tracePort(ctx, node, port)
		}
	}
	return r.traceTo(ctx, destination)
}

// isHostName reports whether a program could pass the typed destination to its resolver. A node's name does not count,
// because only Stellar's commands know it.
func (t nameTable) isHostName(typed string) bool {
	isNode := slices.ContainsFunc(t.nodes, func(n entry) bool { return n.name == typed })
	isDomainName := !isAddress(typed) && domainName.MatchString(typed)
	return isDomainName && !isNode && !t.isClient(typed)
}

// isClient reports whether the typed name or address means a laptop or a phone.
func (t nameTable) isClient(typed string) bool {
	if len(t.clients) == 0 {
		return false
	}
	at, err := t.find(typed)
	return err == nil && slices.ContainsFunc(t.clients, func(c entry) bool { return c.address == at.address })
}

// withoutNodeDomain turns a node's DNS name, such as home.node.stellar.internal, into the node's name. It returns any other
// name unchanged.
func (t nameTable) withoutNodeDomain(typed string) string {
	full := fullName(typed)
	for _, n := range t.nodes {
		if short := strings.ToLower(n.name) + ".node."; full == short || full == short+zone.Domain {
			return n.name
		}
	}
	return typed
}

// fullName returns a typed name in lower case, with a final dot.
func fullName(typed string) string { return strings.ToLower(strings.TrimSuffix(typed, ".")) + "." }

// nodeDomainName returns the full DNS name of a node.
func nodeDomainName(node string) string {
	return strings.TrimSuffix(strings.ToLower(node)+".node."+zone.Domain, ".")
}

// askResolver has the source's node resolve a name. It returns false if the source is no running container, or if no
// answer arrives.
func (r traceRequest) askResolver(ctx context.Context, typed string) (name trace.Name, isAnswered bool) {
	if r.from.err != nil {
		return name, false
	}
	source, err := r.b.traceEndOf(ctx, r.p, r.from.name, r.from.entry)
	isContainer := source.Kind == api.TraceContainer && !source.isClient && !trace.IsExternal(source.TraceEnd)
	if err != nil || !isContainer || !source.Address.Is4() {
		return name, false
	}
	asking, cancel := context.WithTimeout(ctx, 2*resolveTimeout)
	defer cancel()
	spec := api.TraceSideSpec{Local: source.TraceEnd, Remote: source.TraceEnd, Probe: true, Resolve: typed}
	side, err := (&tracing{b: r.b, p: r.p}).ask(asking, source, spec)
	if err != nil || side.Answer == nil {
		return name, false
	}
	name = trace.Name{Typed: typed, Source: source.TraceEnd, Asker: r.names.describeEnd(source.TraceEnd), Answer: *side.Answer}
	return name, true
}

// endpointOf returns an endpoint of the container at an end of a trace, preferably the endpoint with the end's address.
func (t nameTable) endpointOf(end api.TraceEnd) (at entry, found bool) {
	for _, e := range t.endpoints {
		isOfContainer := e.ref.Container == end.Container && t.nodeName(e.node) == end.Node
		if isOfContainer && (!found || e.address == end.Address) {
			at, found = e, true
		}
	}
	return at, found
}

// leadsTo reports whether an answer has an address of the given end, or of one of its replicas.
func (t nameTable) leadsTo(answer api.TraceAnswer, end api.TraceEnd) bool {
	if slices.Contains(answer.Addresses, end.Address) || slices.Contains(answer.Containers, end.Container) {
		return true
	}
	meant, hasEndpoint := t.endpointOf(end)
	return hasEndpoint && slices.ContainsFunc(t.endpoints, func(e entry) bool {
		isAnswered := slices.Contains(answer.Addresses, e.address) || slices.Contains(answer.Containers, e.ref.Container)
		isSame := e.node == meant.node && e.ref.Container == meant.ref.Container
		isSameService := e.serviceName != "" && e.serviceName == meant.serviceName && e.project == meant.project
		isReplica := isSameService && e.network == meant.network
		return isAnswered && (isSame || isReplica)
	})
}

// describeEnd names an end of a trace for people, such as "db on home".
func (t nameTable) describeEnd(end api.TraceEnd) string {
	if end.Kind != api.TraceContainer {
		return end.String()
	}
	name := end.Container
	if at, found := t.endpointOf(end); found {
		name = at.shortName()
	} else if c, found := t.reports().Containers.Find(end.Node, end.Container); found {
		name = c.Name
	}
	return name + " on " + end.Node
}

// fullNameOf returns the DNS name of a container with its network, or "" if the container has no such name.
func (t nameTable) fullNameOf(end api.TraceEnd) string {
	if at, found := t.endpointOf(end); found && len(at.dnsNames) > 0 {
		return strings.TrimSuffix(at.dnsNames[0], ".")
	}
	return ""
}

// resolverSide answers a request with api.TraceSideSpec.Resolve.
func (b *Backend) resolverSide(ctx context.Context, p *parts, s api.TraceSideSpec) (api.TraceSide, error) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	e, found := p.endpointAt(s.Local.Address)
	if !found || e.PID <= 0 {
		return api.TraceSide{}, api.Errorf(api.CodeNotFound, "no running container of node %s has the address %s", b.id.Name, s.Local.Address)
	}
	lookup, err := resolvconf.LookupOf(ctx, e.PID, s.Resolve)
	if err != nil {
		return api.TraceSide{}, fmt.Errorf("read the resolver's files of %s: %w", e.Key, err)
	}
	answer := api.TraceAnswer{Addresses: lookup.InHosts, FromHostsFile: len(lookup.InHosts) > 0}
	if !answer.FromHostsFile {
		ns, err := p.openNamespace(e)
		if err != nil {
			return api.TraceSide{}, err
		}
		defer func() { _ = ns.Close() }() // The namespace was not modified, so a close error does not matter.
		servers := lookup.Servers[:min(len(lookup.Servers), zone.MaxServers)]
		result := probe.In(ns.FD()).Send(ctx, probe.DNSLookup{Servers: servers, Names: lookup.Names})
		if !result.OK() {
			return api.TraceSide{}, fmt.Errorf("resolve %.253s in %s: %w", s.Resolve, e.Key, result.Err)
		}
		answer.Addresses = result.Addresses
		if result.Server != dnsrelay.Resolver.Addr() && result.Server != p.dnsServer() {
			answer.OwnServer = result.Server
		}
	}
	for _, c := range p.Directory.DockerContainersAt(ctx, answer.Addresses...) {
		answer.Containers = append(answer.Containers, c.ID)
	}
	return api.TraceSide{Node: b.id.Name, Answer: &answer}, nil
}
