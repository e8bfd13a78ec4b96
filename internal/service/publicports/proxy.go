package publicports

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/service/proxies"
	"stellar.io/stellar/internal/service/traefik"
)

func (s *scan) findProxies() []proxies.Proxy {
	all, err := proxies.Find("/proc")
	if err != nil {
		s.addGap(cause.Discovery, "stellar check", "node %s cannot list its processes, so its proxies' host names are missing: %v", s.backend.Name, err)
	}
	return all
}

// proxyAt describes the proxy that listens at a port's target port in a network namespace. It returns nil if there is none.
func (s *scan) proxyAt(netNS uint64, port api.PublicPort) *api.Proxy {
	var found []*api.Proxy
	for _, p := range s.proxies() {
		if p.NetNS != netNS {
			continue
		}
		source := s.labelsSeenBy(p)
		first, last := port.ContainerPort, port.ContainerPort+port.Count-1
		routes, isExpected := p.Routes(port.Protocol, first, last, source.containers)
		portGaps := p.PortGaps(port.Protocol, first, last, source.containers)
		gaps := slices.Concat(p.Gaps(source.containers), source.gaps, portGaps)
		listens := isExpected || len(portGaps) > 0
		// Each of Caddy's sites names its own port, so an unknown site may listen anywhere.
		if mayListen := p.Program == proxies.Caddy && len(gaps) > 0; !listens && !mayListen {
			continue
		}
		for _, gap := range gaps {
			effect := "may serve further host names"
			if gap.IsOutdated {
				effect = "may serve earlier routers, without the middlewares of its changed files"
			}
			s.gaps = appendOnce(s.gaps, newGap(s.backend.Name, cause.Discovery, gap.Fix,
				"the proxy %s on node %s %s, because %s", port.Target, s.backend.Name, effect, gap.Reason))
		}
		found = append(found, &api.Proxy{Program: p.Program, Discovery: source.discovery, Routes: routes})
	}
	return joinProxies(found)
}

// hostProxy describes the proxy behind a target port of the host itself. That is a process of the host, or a container
// that publishes the port. A port range can lead to several published ports, whose routes are joined.
func (s *scan) hostProxy(port api.PublicPort) *api.Proxy {
	if len(s.proxies()) == 0 {
		return nil
	}
	found := []*api.Proxy{s.proxyAt(proxies.HostNetNS(), port)}
	for _, e := range s.endpoints() {
		for _, inner := range behindPublished(port, directory.DescribePorts(e.Ports, e.IPv6Ports)) {
			found = append(found, s.proxyAt(netNSOf(e), inner))
		}
	}
	for _, c := range s.docker() {
		for _, inner := range behindPublished(port, publishedByDocker(c)) {
			found = append(found, s.proxyAt(s.dockerNetNS(c), inner))
		}
	}
	return joinProxies(found)
}

// joinProxies returns the first proxy that is not nil with the routes of all proxies, or nil.
func joinProxies(found []*api.Proxy) *api.Proxy {
	found = slices.DeleteFunc(found, func(p *api.Proxy) bool { return p == nil })
	if len(found) == 0 {
		return nil
	}
	for _, other := range found[1:] {
		found[0].Routes = traefik.Sorted(append(found[0].Routes, other.Routes...))
	}
	return found[0]
}

// behindPublished translates a port whose target is the host. It returns a copy with the container's port numbers for each
// published port that receives the connections.
func behindPublished(port api.PublicPort, published []api.PublishedPort) (inner []api.PublicPort) {
	for _, p := range published {
		first, end := max(port.ContainerPort, p.HostPort), min(port.ContainerPort+port.Count, p.HostPort+p.Count)
		atAllAddresses := !p.HostAddress.IsValid() || p.HostAddress == netip.IPv4Unspecified()
		if p.Protocol == port.Protocol && first < end && atAllAddresses {
			translated := port
			translated.ContainerPort, translated.Count = p.ContainerPort+first-p.HostPort, end-first
			inner = append(inner, translated)
		}
	}
	return inner
}

// labelSource describes the containers whose labels a proxy reads.
type labelSource struct {
	containers []traefik.Labelled
	discovery  string // the network whose discovery socket the proxy reads, if any
	gaps       []proxies.Gap
}

// labelsSeenBy follows a proxy's Docker endpoints. An endpoint that is neither a discovery socket nor dockerd's socket
// is a gap. Such an endpoint is usually a socket proxy, so the result then has the containers of this machine's dockerd.
func (s *scan) labelsSeenBy(p proxies.Proxy) (source labelSource) {
	if !p.ReadsLabels {
		return source
	}
	remaining := slices.Clone(p.Sockets)
	for _, served := range s.backend.Served() {
		isServed := proxies.IsSocketAt(served.Socket)
		if !slices.ContainsFunc(remaining, isServed) {
			continue
		}
		if !served.IsComplete {
			s.addGap(cause.Discovery, "stellar check", "the discovery socket of network %s on node %s may lack containers, and so host names", served.Network, s.backend.Name)
		}
		source.containers, source.discovery = append(source.containers, served.Containers...), served.Network
		remaining = slices.DeleteFunc(remaining, isServed)
	}
	if len(remaining) == 0 {
		return source
	}
	for _, c := range s.docker() {
		source.containers = append(source.containers, traefik.Labelled{
			Node: s.backend.Name, Name: c.Name, Labels: c.Labels, ExposesPorts: len(c.ListedPorts) > 0, IsStopped: c.IsStopped(),
		})
	}
	unknown := slices.DeleteFunc(remaining, proxies.IsSocketAt(s.backend.Docker.Socket()))
	hasUnknownSettings := p.Program == proxies.Traefik && p.Traefik.Static == nil // The proxy's own gap names that cause.
	if len(unknown) > 0 && !hasUnknownSettings {
		const reason = "its Docker endpoint is neither Docker's socket nor a discovery socket, and the list only assumes that the endpoint leads to that node's Docker"
		source.gaps = append(source.gaps, proxies.Gap{Reason: reason, Fix: p.FixAskProxy()})
	}
	if p.Program == proxies.Caddy && s.isInSwarm() {
		source.gaps = append(source.gaps, proxies.Gap{Reason: "it also reads Swarm's services and configs", Fix: p.FixAskProxy()})
	}
	return source
}
