package publicports

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/service/endpoints"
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
	for _, p := range s.proxies() {
		if p.NetNS != netNS {
			continue
		}
		containers, discovery := s.labelsSeenBy(p)
		routes, listens := p.Routes(port.Protocol, port.ContainerPort, port.ContainerPort+port.Count-1, containers)
		if !listens {
			continue
		}
		if p.Err != nil {
			fix := "make the file a regular, valid file of at most 128 KiB"
			if errors.Is(p.Err, proxies.ErrEdited) {
				fix = "restart Traefik"
			}
			s.gaps = appendOnce(s.gaps, newGap(s.backend.Name, cause.Discovery, fix,
				"the settings of %s on node %s are unknown, so its host names may be wrong: %v", port.Target, s.backend.Name, p.Err))
		}
		return &api.Proxy{Program: p.Program, Discovery: discovery, Routes: routes}
	}
	return nil
}

// hostProxy describes the proxy behind a target port of the host itself. That is a process of the host, or a container
// that publishes the port. A port range can lead to several published ports, whose routes are joined.
func (s *scan) hostProxy(port api.PublicPort) *api.Proxy {
	if len(s.proxies()) == 0 {
		return nil
	}
	found := []*api.Proxy{s.proxyAt(proxies.HostNetNS(), port)}
	for _, e := range s.endpoints() {
		for _, inner := range behindPublished(port, endpoints.DescribePorts(e.Ports, e.IPv6Ports)) {
			found = append(found, s.proxyAt(netNSOf(e), inner))
		}
	}
	for _, c := range s.docker() {
		for _, inner := range behindPublished(port, c.published()) {
			found = append(found, s.proxyAt(s.dockerNetNS(c), inner))
		}
	}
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

// labelsSeenBy returns the containers whose labels a proxy reads. If it reads a discovery socket, network names that
// socket's network. Any other endpoint, such as a socket proxy, is assumed to lead to this machine's dockerd; see Unseen.
func (s *scan) labelsSeenBy(p proxies.Proxy) (containers []traefik.Labelled, network string) {
	if !p.ReadsLabels {
		return nil, ""
	}
	discoverySockets := 0
	for _, served := range s.backend.Served() {
		socket, err := os.Stat(served.Socket)
		if err != nil || !slices.ContainsFunc(p.Sockets, func(read fs.FileInfo) bool { return os.SameFile(socket, read) }) {
			continue
		}
		if !served.IsComplete {
			s.addGap(cause.Discovery, "stellar check", "the discovery socket of network %s on node %s may lack containers, and so host names", served.Network, s.backend.Name)
		}
		containers, network = append(containers, served.Containers...), served.Network
		discoverySockets++
	}
	if discoverySockets == len(p.Sockets) {
		return containers, network
	}
	for _, c := range s.docker() {
		containers = append(containers, traefik.Labelled{Node: s.backend.Name, Name: c.Name(), Labels: c.Labels, ExposesPorts: len(c.Ports) > 0})
	}
	return containers, network
}
