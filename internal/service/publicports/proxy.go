package publicports

import (
	"os"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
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
			s.gaps = appendOnce(s.gaps, newGap(s.backend.Name, cause.Discovery, "make the file a regular, valid file of at most 128 KiB",
				"the settings of %s on node %s are unknown, so its host names may be wrong: %v", port.Target, s.backend.Name, p.Err))
		}
		return &api.Proxy{Program: p.Program, Discovery: discovery, Routes: routes}
	}
	return nil
}

// labelsSeenBy returns the containers whose labels a proxy reads. If it reads them from a discovery socket, network names
// that socket's network. Any other endpoint, such as a socket proxy, is assumed to lead to this machine's dockerd.
func (s *scan) labelsSeenBy(p proxies.Proxy) (containers []traefik.Labelled, network string) {
	if !p.ReadsLabels {
		return nil, ""
	}
	for _, served := range s.backend.Served() {
		socket, err := os.Stat(served.Socket)
		if err != nil || !os.SameFile(socket, p.Socket) {
			continue
		}
		if !served.IsComplete {
			s.addGap(cause.Discovery, "stellar check", "the discovery socket of network %s on node %s may lack containers, and so host names", served.Network, s.backend.Name)
		}
		return served.Containers, served.Network
	}
	for _, c := range s.docker() {
		containers = append(containers, traefik.Labelled{Node: s.backend.Name, Name: c.Name(), Labels: c.Labels, ExposesPorts: len(c.Ports) > 0})
	}
	return containers, ""
}
