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

// The directory says which container the user means by a name. A program in the source asks its resolver instead, and
// /etc/hosts, a namesake or a public record can give it another address. This file makes the trace follow that address.

// resolveTimeout limits all queries for one name. A trace without an answer follows the directory.
const resolveTimeout = 3 * time.Second

// domainName matches the names that a resolver accepts. A full container ID is too long for one label.
var domainName = regexp.MustCompile(`^[\w-]{1,63}(\.[\w-]{1,63})*\.?$`)

// followResolver compares the result of traceTo with the answer of the source's resolver. If the two differ, it returns
// the trace to the resolver's answer, with a first hop that explains the difference.
func (b *Backend) followResolver(ctx context.Context, p *parts, d directory, s api.TraceSpec, port uint16, meant api.Trace, err error) (api.Trace, error) {
	isResolvable := !s.IPv6 && d.isHostName(s.To)
	if !isResolvable || isOtherThanNotFound(err) {
		return meant, err
	}
	name, isAnswered := b.askResolver(ctx, p, d, s)
	if !isAnswered {
		return meant, err
	}
	// A source in a plain Docker network has no endpoint. The directory may then have found a namesake, whose resolver
	// says nothing about the source.
	if isNamesake := meant.From.Container != "" && meant.From.Container != name.Source.Container; isNamesake {
		return meant, err
	}
	if err == nil {
		name.Meant, name.Wanted = &meant, d.describeEnd(meant.To)
		name.FullName = d.fullNameOf(meant.To)
		name.IsOverridden = p.overrideTarget(d, s.To) != s.To
	}
	switch answer := name.Answer; {
	case len(answer.Addresses) == 0 && err == nil:
		return trace.WithUnresolvedName(meant, name), nil
	case len(answer.Addresses) == 0, err == nil && d.leadsTo(answer, meant.To):
		return meant, err
	}
	isStellarsAnswer := !name.Answer.FromHostsFile && !name.Answer.OwnServer.IsValid()
	isOwnHost := isStellarsAnswer && fullName(s.To) == zone.OwnHostName
	name.IsNode = isOwnHost || isStellarsAnswer && d.withoutNodeDomain(s.To) != s.To
	if name.IsNode {
		name.Meant = nil
	}
	if isOwnHost {
		d.askersHost = name.Answer.Addresses[0]
	}
	s.To = name.Answer.Addresses[0].String()
	if len(name.Answer.Containers) > 0 { // Docker's address of a container may be unknown to the directory.
		s.To = name.Answer.Containers[0]
	}
	followed, followErr := b.traceAnswer(ctx, p, d, s, port)
	if followErr != nil { // The answer is no possible destination, such as the source itself.
		followed = api.Trace{From: name.Source, To: api.TraceEnd{Kind: api.TraceOutside, Address: name.Answer.Addresses[0]}}
		name.Obstacle = followErr.Error()
	}
	name.Found = d.describeEnd(followed.To)
	if node, isNode := p.nodeCalled(d, s.To); isNode { // The trace may have gone on through a forwarded port.
		name.Found = "node " + node
	}
	return trace.WithResolvedName(followed, name), nil
}

// traceAnswer traces to an address or a container that a resolver has answered with. At a node's address, a forwarded
// port comes before the programs of the host.
func (b *Backend) traceAnswer(ctx context.Context, p *parts, d directory, s api.TraceSpec, port uint16) (api.Trace, error) {
	if s.To == netsetup.RoutedGateway.String() {
		return api.Trace{}, errors.New("that address stands for the container's own host; use NODE.node as the destination instead")
	}
	if node, isNode := p.nodeCalled(d, s.To); isNode && port != 0 {
		_, forwarding := p.Forwards.Routes()
		if _, err := portadmin.Find(forwarding.Ports, node, fmt.Sprintf("%d/tcp", port)); err == nil {
			return b.tracePort(ctx, p, d, s.From, node, fmt.Sprintf("%d/tcp", port))
		}
	}
	return b.traceTo(ctx, p, d, s, port)
}

// isHostName reports whether a program could pass the typed destination to its resolver. A node's name does not count,
// because only Stellar's commands know it.
func (d directory) isHostName(typed string) bool {
	_, notAddress := api.ParseAddress(typed)
	isNode := slices.ContainsFunc(d.nodes, func(n place) bool { return n.name == typed })
	isDomainName := notAddress != nil && domainName.MatchString(typed)
	return isDomainName && !isNode && !d.isClient(typed)
}

// isClient reports whether the typed name or address means a laptop or a phone.
func (d directory) isClient(typed string) bool {
	if len(d.clients) == 0 {
		return false
	}
	at, err := d.find(typed)
	return err == nil && slices.ContainsFunc(d.clients, func(c place) bool { return c.address == at.address })
}

// withoutNodeDomain turns a node's DNS name, such as home.node.stellar.internal, into the node's name. It returns any other
// name unchanged.
func (d directory) withoutNodeDomain(typed string) string {
	full := fullName(typed)
	for _, n := range d.nodes {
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

// askResolver has the source's node resolve the destination. It returns false if the source is no running container, or if
// no answer arrives.
func (b *Backend) askResolver(ctx context.Context, p *parts, d directory, s api.TraceSpec) (name trace.Name, isAnswered bool) {
	at, err := d.findWithServices(s.From)
	if err != nil {
		return name, false
	}
	source, err := b.traceEnd(ctx, p, s.From, at)
	isContainer := source.Kind == api.TraceContainer && !source.client && !trace.IsExternal(source.TraceEnd)
	if err != nil || !isContainer || !source.Address.Is4() {
		return name, false
	}
	asking, cancel := context.WithTimeout(ctx, 2*resolveTimeout)
	defer cancel()
	side, err := (&tracing{b: b, p: p}).ask(asking, source, api.TraceSideSpec{Local: source.TraceEnd, Remote: source.TraceEnd, Probe: true, Resolve: s.To})
	if err != nil || side.Answer == nil {
		return name, false
	}
	return trace.Name{Typed: s.To, Source: source.TraceEnd, Asker: d.describeEnd(source.TraceEnd), Answer: *side.Answer}, true
}

// placeOf returns an endpoint of the container at an end of a trace, preferably the endpoint with the end's address.
func (d directory) placeOf(end api.TraceEnd) (at place, found bool) {
	for _, e := range d.endpoints {
		isOfContainer := e.ref.Container == end.Container && d.nodeName(e.node) == end.Node
		if isOfContainer && (!found || e.address == end.Address) {
			at, found = e, true
		}
	}
	return at, found
}

// leadsTo reports whether an answer has an address of the given end, or of one of its replicas.
func (d directory) leadsTo(answer api.TraceAnswer, end api.TraceEnd) bool {
	if slices.Contains(answer.Addresses, end.Address) || slices.Contains(answer.Containers, end.Container) {
		return true
	}
	meant, hasEndpoint := d.placeOf(end)
	return hasEndpoint && slices.ContainsFunc(d.endpoints, func(e place) bool {
		isAnswered := slices.Contains(answer.Addresses, e.address) || slices.Contains(answer.Containers, e.ref.Container)
		isSame := e.node == meant.node && e.ref.Container == meant.ref.Container
		isSameService := e.serviceName != "" && e.serviceName == meant.serviceName && e.project == meant.project
		isReplica := isSameService && e.network == meant.network
		return isAnswered && (isSame || isReplica)
	})
}

// describeEnd names an end of a trace for people, such as "db on home".
func (d directory) describeEnd(end api.TraceEnd) string {
	if end.Kind != api.TraceContainer {
		return end.String()
	}
	name := end.Container
	if at, found := d.placeOf(end); found {
		name = at.shortName()
	} else if c, found := d.containers().Find(end.Node, end.Container); found {
		name = c.Name
	}
	return name + " on " + end.Node
}

// fullNameOf returns the DNS name of a container with its network, or "" if the container has no such name.
func (d directory) fullNameOf(end api.TraceEnd) string {
	if at, found := d.placeOf(end); found && len(at.dnsNames) > 0 {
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
