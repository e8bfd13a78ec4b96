package publicports

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/service/endpoints"
	"stellar.io/stellar/internal/service/proxies"
)

// dockerContainer is a container in dockerd's listing. It need not be in any of Stellar's networks.
type dockerContainer struct {
	dockerstate.Listed
	Ports []dockerPort
}

// dockerPort is an exposed port. IP and PublicPort are set if Docker publishes it.
type dockerPort struct {
	IP                      string
	PrivatePort, PublicPort uint16
	Type                    string
}

func (c dockerContainer) isStopped() bool {
	return slices.Contains([]string{"created", "exited", "dead"}, c.State)
}

// listDocker returns all of Docker's containers. It does not connect to a stopped dockerd, which systemd would start.
func (s *scan) listDocker(ctx context.Context) (all []dockerContainer) {
	const missing = "so the ports and host names of its containers are missing"
	node := s.backend.Name
	if s.backend.Docker.DaemonPID() != "" {
		if err := s.backend.Docker.Get(ctx, "/containers/json?all=1", "", &all); err != nil {
			s.addGap(cause.DockerUnreadable, hint.Status("docker").String(), "dockerd on node %s does not answer, "+missing, node)
			return nil
		}
		return all
	}
	// With live-restore, containers and their ports outlive dockerd.
	running, err := s.Containerd.DockerContainers(ctx)
	if err != nil {
		s.addGap(cause.ContainerdDown, "stellar check", "containerd on node %s does not answer, "+missing, node)
	} else if len(running) > 0 {
		s.addGap(cause.DockerUnreadable, hint.Start("docker").String(), "dockerd on node %s is stopped, "+missing, node)
	}
	return nil
}

// readSwarmState reports whether dockerd runs and is a member of a swarm.
func (s *scan) readSwarmState(ctx context.Context) bool {
	if s.backend.Docker.DaemonPID() == "" {
		return false
	}
	var info struct {
		Swarm struct{ LocalNodeState string }
	}
	if err := s.backend.Docker.Get(ctx, "/info", "", &info); err != nil {
		s.addGap(cause.DockerUnreadable, "docker info", "dockerd on node %s does not say whether it is in a swarm, so host names may be missing", s.backend.Name)
	}
	return info.Swarm.LocalNodeState == "active"
}

// dockerPorts returns the public ports that Docker publishes.
func (s *scan) dockerPorts(h host) (ports []api.PublicPort) {
	for _, c := range s.docker() {
		public := s.publishedPorts(h, c.Name(), c.published())
		if len(public) > 0 && len(s.proxies()) > 0 {
			netNS := s.dockerNetNS(c)
			for i, port := range public {
				public[i].Proxy = s.proxyAt(netNS, port)
			}
		}
		ports = append(ports, public...)
	}
	return ports
}

func (s *scan) inspectNetNS(ctx context.Context, c dockerContainer) uint64 {
	inspected, err := s.backend.Docker.Inspect(ctx, c.ID)
	if err != nil {
		s.addGap(cause.DockerUnreadable, "docker inspect "+dockerstate.ShortID(c.ID),
			"node %s cannot inspect %s, so its host names may be missing", s.backend.Name, c.Name())
	}
	return proxies.NetNSOf(inspected.State.Pid)
}

// published returns the container's published TCP and UDP ports as ranges. Docker lists a port once for each IP version.
// A port at both 0.0.0.0 and :: becomes one port without an address.
func (c dockerContainer) published() []api.PublishedPort {
	if c.isStopped() {
		return nil // After a crash of dockerd, a stopped container can still list its former ports.
	}
	bound := map[publish.Port]bool{}
	for _, p := range c.Ports {
		protocol := map[string]uint8{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP}[p.Type]
		addr, _ := netip.ParseAddr(p.IP) // An empty IP gives the zero Addr, which means all addresses.
		if protocol != 0 && p.PublicPort != 0 {
			bound[publish.Port{Protocol: protocol, HostPort: p.PublicPort, Container: p.PrivatePort}.WithAddress(addr)] = true
		}
	}
	merged := map[publish.Port]bool{}
	for p := range bound {
		hasBothFamilies := bound[p.WithAddress(netip.IPv4Unspecified())] && bound[p.WithAddress(netip.IPv6Unspecified())]
		if hasBothFamilies && p.Family != publish.Both {
			p.Family = publish.Both
		}
		merged[p] = true
	}
	all := slices.Collect(maps.Keys(merged))
	ipv6 := slices.DeleteFunc(slices.Clone(all), func(p publish.Port) bool { return !p.ServesIPv6() })
	return endpoints.DescribePorts(all, ipv6)
}
