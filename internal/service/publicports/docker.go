package publicports

import (
	"context"
	"errors"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/service/proxies"
)

// listDocker returns all of Docker's containers, or records a gap.
func (s *scan) listDocker(ctx context.Context) []directory.Container {
	const missing = "so the ports and host names of its containers are missing"
	node := s.backend.Name
	all, err := s.Directory.DockerContainers(ctx)
	if !errors.Is(err, dockerstate.ErrStopped) {
		if err != nil {
			s.addGap(cause.DockerUnreadable, hint.Status("docker").String(), "dockerd on node %s does not answer, "+missing, node)
		}
		return all
	}
	// With live-restore, containers and their ports outlive dockerd.
	hasRunning, err := s.Directory.RunsDockerContainers(ctx)
	if err != nil {
		s.addGap(cause.ContainerdDown, "stellar check", "containerd on node %s does not answer, "+missing, node)
	} else if hasRunning {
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
		public := s.publishedPorts(h, c.Name, publishedByDocker(c))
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

func (s *scan) inspectNetNS(ctx context.Context, c directory.Container) uint64 {
	inspected, err := s.Directory.Inspect(ctx, c.ID)
	if err != nil {
		s.addGap(cause.DockerUnreadable, "docker inspect "+dockerstate.ShortID(c.ID),
			"node %s cannot inspect %s, so its host names may be missing", s.backend.Name, c.Name)
	}
	return proxies.NetNSOf(inspected.State.Pid)
}

// publishedByDocker returns the ports that Docker publishes for a container, as ranges.
func publishedByDocker(c directory.Container) []api.PublishedPort {
	if c.IsStopped() {
		return nil // After a crash of dockerd, a stopped container can still list its former ports.
	}
	all := c.ListedPorts.Published()
	ipv6 := slices.DeleteFunc(slices.Clone(all), func(p publish.Port) bool { return !p.ServesIPv6() })
	return directory.DescribePorts(all, ipv6)
}
