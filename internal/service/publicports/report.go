package publicports

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/internal/service/proxies"
	"stellar.io/stellar/ipam"
)

// scan holds the state of one pass over this node's ports. It reads each source at most once, and only if needed.
type scan struct {
	*Parts
	backend *Backend
	// hidesPrivate is true if the report is for a node that is no server. Such a node may read only public host names.
	hidesPrivate bool

	endpoints   func() []directory.Endpoint
	docker      func() []directory.Container
	dockerNetNS func(directory.Container) uint64
	isInSwarm   func() bool
	proxies     func() []proxies.Proxy
	gaps        []api.CheckFinding
}

func (b *Backend) newScan(ctx context.Context, p *Parts) *scan {
	s := &scan{Parts: p, backend: b, hidesPrivate: isFromNonServer(ctx), endpoints: sync.OnceValue(p.Directory.Endpoints)}
	s.dockerNetNS = func(c directory.Container) uint64 { return s.inspectNetNS(ctx, c) }
	s.docker = sync.OnceValue(func() []directory.Container { return s.listDocker(ctx) })
	s.isInSwarm = sync.OnceValue(func() bool { return s.readSwarmState(ctx) })
	s.proxies = sync.OnceValue(s.findProxies)
	if !p.Directory.Settled() {
		s.addGap(cause.ContainerdDown, "stellar status", "node %s has not read its containers yet", b.Name)
	}
	return s
}

func isFromNonServer(ctx context.Context) bool {
	caller, isForwarded := server.Forwarded(ctx)
	return isForwarded && caller.Role != api.RoleServer
}

// addGap records a gap once. The fix is a command to type on this node.
func (s *scan) addGap(code, fix, format string, args ...any) {
	node := s.backend.Name
	s.gaps = appendOnce(s.gaps, newGap(node, code, "on node "+node+": "+fix, format, args...))
}

func appendOnce(gaps []api.CheckFinding, gap api.CheckFinding) []api.CheckFinding {
	if slices.Contains(gaps, gap) {
		return gaps
	}
	return append(gaps, gap)
}

// ownReport returns this node's public ports, and its targets of other nodes' forwarded ports; see merge.
func (b *Backend) ownReport(ctx context.Context, p *Parts) api.PublicView {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	s := b.newScan(ctx, p)
	h := s.host()
	report := api.PublicView{Nodes: []api.PublicNode{{Name: b.Name, Addresses: h.public()}}, Items: s.forwardedPorts(h)}
	if len(h.public()) > 0 {
		report.Items = slices.Concat(report.Items, s.stellarPorts(h), s.dockerPorts(h))
	}
	report.Gaps = s.gaps
	return report
}

func (s *scan) host() (h host) {
	var containerRanges []netip.Prefix
	s.View(func(state *ipam.State) {
		node, _ := state.Node(s.backend.ID)
		h = advertisedHost(state, node)
		cluster, _ := state.Cluster()
		for _, n := range cluster.Networks {
			containerRanges = append(containerRanges, n.Prefixes()...)
		}
	})
	own, err := interfaceAddresses(containerRanges)
	if err != nil {
		s.addGap(cause.AgentDown, "stellar check", "node %s cannot read its addresses: %v", s.backend.Name, err)
		return h
	}
	h.own = own
	return h
}

// forwardedPorts returns the forwarded ports at which this node listens, and those whose target runs here. It reads the
// ports that the kernel has, which can differ from the replicated state on a node without a leader.
func (s *scan) forwardedPorts(h host) (ports []api.PublicPort) {
	routes, forwarded := s.Forwards.Routes()
	for _, f := range forwarded.Ports {
		port := forwardedPort(portadmin.Describe(f))
		var route forwards.Route // It stays zero until the agent has planned the port.
		if i := slices.IndexFunc(routes, func(r forwards.Route) bool { return r.PortForward == f }); i >= 0 {
			route = routes[i]
		}
		listener := h
		if f.Node == s.backend.Name {
			port.Addresses = h.openAt(f.Address, false)
			port.TargetNode, port.Inactive = route.Machine.Name, route.Problem.Message
		} else {
			listener = s.hostOf(f.Node)
		}
		hasTarget := route.Machine.ID == s.backend.ID
		isReported := hasTarget
		if f.Node == s.backend.Name {
			isReported = h.listsForwarded(f.Address)
		}
		if !isReported || !admitsInternet(port) {
			continue
		}
		if hasTarget {
			port.HidesClients = route.HidesClients && f.Masquerade
			if route.Problem.Code == cause.PortMasquerade {
				port.Inactive = "it needs --masquerade"
			}
			port = s.withTarget(port, route.Container)
		}
		ports = append(ports, s.disclosed(port, listener)...)
	}
	return ports
}

func (s *scan) hostOf(name string) (h host) {
	s.View(func(state *ipam.State) {
		node, _ := state.NodeByName(name)
		h = advertisedHost(state, node)
	})
	return h
}

// disclosed returns what the caller may read about a forwarded port. It omits a private proxy's port altogether, so that
// merge reports a gap if the listener has a public address that this node does not know.
func (s *scan) disclosed(port api.PublicPort, listener host) []api.PublicPort {
	isPublic := len(listener.openAt(port.HostAddress, false)) > 0
	if port.Proxy == nil || isPublic || !s.hidesPrivate {
		return []api.PublicPort{port}
	}
	if !listener.listsForwarded(port.HostAddress) {
		return nil
	}
	port.Proxy = nil
	s.gaps = appendOnce(s.gaps, newGap(s.backend.Name, cause.PortForward, "on a control node: stellar port ls --public",
		"node %s has no known public address, so only a control node may list the host names behind its port %s", port.Node, port.Listen()))
	return []api.PublicPort{port}
}

// withTarget describes the local container or external service to which a forwarded port leads.
func (s *scan) withTarget(port api.PublicPort, target forwards.Container) api.PublicPort {
	port.TargetNode = s.backend.Name
	if name, isExternal := strings.CutPrefix(target.Owner, external.Namespace+"/"); isExternal {
		return s.withExternalTarget(port, name)
	}
	for _, e := range s.endpoints() {
		if e.Address == target.Addr {
			port.Proxy = s.proxyAt(netNSOf(e), port)
			return port
		}
	}
	s.addGap(cause.Endpoint, "stellar ps", "node %s cannot inspect %s, so its host names may be missing", s.backend.Name, port.Target)
	return port
}

func (s *scan) withExternalTarget(port api.PublicPort, name string) api.PublicPort {
	target, exists := s.External.Lookup(name)
	if !exists {
		return port
	}
	port.External = target.Target()
	if !passesAny(target.Ports, port.PublishedPort) {
		port.Inactive = "the external service " + name + " does not list the port"
	}
	if target.OnHost() {
		port.Proxy = s.hostProxy(port)
	}
	return port
}

// passesAny reports whether an external service lists at least one of a forwarded range's target ports.
func passesAny(listed external.Ports, port api.PublishedPort) bool {
	return slices.ContainsFunc(listed, func(r external.PortRange) bool {
		overlaps := int(r.First) < port.ContainerPort+port.Count && port.ContainerPort <= int(r.Last)
		return overlaps && publish.Port{Protocol: r.Protocol}.ProtocolName() == port.Protocol
	})
}

func netNSOf(e directory.Endpoint) uint64 {
	if e.PID > 0 {
		return proxies.NetNSOf(e.PID)
	}
	return e.NetNS
}

// stellarPorts returns the public ports that Stellar publishes for this node's containers.
func (s *scan) stellarPorts(h host) (ports []api.PublicPort) {
	for _, e := range s.endpoints() {
		for _, port := range s.publishedPorts(h, cmp.Or(e.Name, e.Key.ID), directory.DescribePorts(e.Ports, e.IPv6Ports)) {
			port.Proxy = s.proxyAt(netNSOf(e), port)
			ports = append(ports, port)
		}
	}
	return ports
}

// publishedPorts returns a container's published ports that are public.
func (s *scan) publishedPorts(h host, container string, published []api.PublishedPort) (ports []api.PublicPort) {
	for _, p := range published {
		port := api.PublicPort{
			Node: s.backend.Name, Kind: api.PublicPublished, PublishedPort: p, Addresses: h.openAt(p.HostAddress, p.IPv6),
			Target: container, TargetNode: s.backend.Name,
		}
		if admitsInternet(port) && len(port.Addresses) > 0 {
			ports = append(ports, port)
		}
	}
	return ports
}
