package inventory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/service/endpoints"
	"stellar.io/stellar/ipam"
)

// These thresholds detect a container in a crash loop. Such a container is reported as restarting, even during its
// brief runs between crashes.
const (
	loopRestarts = 2                // A crash loop takes at least this many restarts.
	stableAfter  = 10 * time.Second // This much uptime ends a crash loop. Docker also resets its restart delay then.
)

// The exit codes of a program that SIGKILL or SIGTERM has ended.
const exitKilled, exitTerminated = 137, 143

// dockerLister lists Docker's containers through dockerd, because containerd knows only the running ones.
type dockerLister struct {
	api    *dockerstate.API
	daemon atomic.Pointer[dockerDaemon] // nil until a dockerd has answered
}

type dockerDaemon struct{ pid, dataRoot string }

// list returns all Docker containers and Docker's data directory. If dockerd is not running, list returns
// dockerstate.ErrStopped without connecting to the API socket, because a connection would make systemd start dockerd.
func (d *dockerLister) list(ctx context.Context) (all []dockerstate.Listed, dataRoot string, err error) {
	pid, daemon := d.api.DaemonPID(), d.daemon.Load()
	if pid == "" {
		return nil, "", dockerstate.ErrStopped
	}
	if daemon == nil || daemon.pid != pid {
		daemon = &dockerDaemon{pid: pid}
		if daemon.dataRoot, err = d.api.DataRoot(ctx); err != nil {
			return nil, "", err
		}
		d.daemon.Store(daemon)
	}
	all, err = d.api.List(ctx)
	return all, daemon.dataRoot, err
}

func (d *dockerLister) isInstalled() bool {
	_, err := os.Stat(d.api.Socket())
	return err == nil || d.daemon.Load() != nil
}

// hasDockerNetworks reports whether this node has a managed or connected Docker network.
func (s *scan) hasDockerNetworks() bool { return len(s.bridges) > 0 || len(s.connections) > 0 }

func (s *scan) dockerContainers(ctx context.Context, docker dockerSource) (list []Container, err error) {
	usesDocker := docker.isInstalled() || s.hasDockerNetworks()
	if !usesDocker || s.Containerd.Ignored(dockerstate.Namespace) {
		return nil, nil
	}
	all, dataRoot, err := docker.list(ctx)
	if err != nil {
		return nil, fmt.Errorf("list Docker's containers: %w", err)
	}
	for _, listed := range all {
		c := s.fromDockerListing(listed)
		s.inDocker = append(s.inDocker, s.networksOf(c, listed))
		maps.Copy(s.dockerNames, c.DockerNetworks)
		if !s.covers(c) {
			c.Status = dockerStatus(listed, dockerstate.Details{}, time.Now())
			s.outsiders = append(s.outsiders, c)
			continue
		}
		details, err := dockerstate.ReadDetails(dataRoot, listed.ID)
		// A ReadDetails error is not fatal. The container may just have been removed, and unreadable files are
		// reported separately by `stellar check`.
		if err != nil {
			// Guess from the exit code whether a user stopped the container.
			details.StoppedByUser = listed.ExitCode() == exitKilled || listed.ExitCode() == exitTerminated
		}
		details.StoppedByUser = details.StoppedByUser && !s.DockerEvents.ExitedByItself(listed.ID, details.Started)
		c.Created = cmp.Or(details.Created, c.Created) // The listing's time is only precise to a second.
		c.Status = dockerStatus(listed, details, time.Now())
		if c.Service != "" && !s.projects.Project(c.Project).Recorded {
			c.Stateless = dockerstate.IsStateless(dataRoot, listed.ID)
		}
		c.Aliases, c.ExposedPorts, c.PublishedPorts = details.Aliases, details.ExposedPorts, endpoints.DescribePorts(details.Ports, nil)
		list = append(list, s.complete(c))
	}
	return list, nil
}

// fromDockerListing converts an entry of Docker's container list to a Container. Status is left unset.
func (s *scan) fromDockerListing(l dockerstate.Listed) Container {
	c := Container{Key: events.Key{Namespace: dockerstate.Namespace, ID: l.ID}, Name: l.Name(), Image: l.Image, Created: time.Unix(l.Created, 0), Labels: l.Labels}
	c.ImageID, c.Mode = l.ImageID, l.HostConfig.NetworkMode
	c.Project, c.Service = l.Compose()
	if labelspec.Declines(l.Labels[labels.Network], s.networks) {
		return c
	}
	for _, network := range ipam.SplitNames(strings.ReplaceAll(l.Labels[labels.Network], " ", "")) {
		if network == "true" {
			network = ipam.DefaultNetwork
		}
		c.Networks = append(c.Networks, network)
	}
	c.DockerAddresses, c.DockerNetworks = map[string]netip.Prefix{}, map[string]string{}
	for name, endpoint := range l.NetworkSettings.Networks {
		switch network := cmp.Or(s.bridges[dockerstate.BridgeName(name)], s.connections[name]); {
		case network != "":
			c.Networks = append(c.Networks, network)
			c.DockerAddresses[network], c.DockerNetworks[network] = endpoint.Address(), name
		case !isBuiltIn(name):
			c.PlainEngine = true
		}
	}
	return c
}

// dockerStatus derives a Docker container's Status from its list entry and its details. It has no side effects.
func dockerStatus(l dockerstate.Listed, d dockerstate.Details, now time.Time) Status {
	running := Status{State: api.ServiceRunning, Health: api.ServiceHealth(l.Health()), Since: d.Started}
	ended := Status{ExitCode: l.ExitCode(), Since: d.Finished}
	if d.OutOfMemory && ended.ExitCode == exitKilled {
		ended.Reason = "out of memory"
	}
	switch {
	case l.State == "running":
		if d.Restarts >= loopRestarts && now.Sub(d.Started) < stableAfter {
			running.State = api.ServiceRestarting
		}
		return running
	case l.State == "paused":
		running.State = api.ServicePaused
		return running
	case l.State == "restarting":
		ended.State = api.ServiceRestarting
	case d.FailedToStart: // Docker's message is omitted, because it can reveal the command or a mount to other nodes.
		ended.State, ended.Reason = api.ServiceCrashed, cmp.Or(ended.Reason, reasonNotStarted)
	case l.State == "created":
		ended.State = api.ServiceCreated
	case d.StoppedByUser || l.State == "removing":
		ended.State = api.ServiceStopped
	case ended.ExitCode == 0:
		ended.State = api.ServiceCompleted
	default:
		ended.State = api.ServiceCrashed
	}
	return ended
}
