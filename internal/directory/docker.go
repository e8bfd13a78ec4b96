package directory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/dockerstate"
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

// ReasonNotStarted is the Status.Reason of a container that has no logs, because its program never ran.
const ReasonNotStarted = "Docker cannot start it"

// DockerContainers returns all of Docker's containers, even if the agent ignores them. It asks only dockerd, so each
// container is described like one of the Outsiders. The error is dockerstate.ErrStopped while dockerd is stopped.
func (d *Directory) DockerContainers(ctx context.Context) (all []Container, err error) {
	if d.dockerd.DaemonPID() == "" {
		return nil, dockerstate.ErrStopped
	}
	listing, err := d.dockerd.List(ctx)
	if err != nil {
		return nil, err
	}
	s := d.newScan(nil)
	for _, listed := range listing {
		all = append(all, s.complete(s.fromListing(listed)))
	}
	return all, nil
}

// DockerContainersAt returns the Docker containers that have one of the IPv4 addresses in any Docker network. It returns
// none if dockerd does not answer.
func (d *Directory) DockerContainersAt(ctx context.Context, addresses ...netip.Addr) []Container {
	if len(addresses) == 0 {
		return nil
	}
	all, _ := d.DockerContainers(ctx)
	isWanted := func(a netip.Addr) bool { return slices.Contains(addresses, a) }
	return slices.DeleteFunc(all, func(c Container) bool { return !slices.ContainsFunc(c.EngineAddresses, isWanted) })
}

// Inspect returns the settings of a Docker container, or the zero value with an error. It blocks while the container
// is starting.
func (d *Directory) Inspect(ctx context.Context, id string) (dockerstate.Inspected, error) {
	if d.dockerd.DaemonPID() == "" {
		return dockerstate.Inspected{}, dockerstate.ErrStopped
	}
	return d.dockerd.Inspect(ctx, id)
}

// DockerNetworkOf returns the name of a Stellar network in this machine's Docker. If no Docker network is connected to
// it or managed for it, the name is the network's own.
func (d *Directory) DockerNetworkOf(network string) (name string, found bool) {
	connections := d.Connections()
	for _, name := range slices.Sorted(maps.Keys(connections)) {
		if connections[name] == network {
			return name, true
		}
	}
	return network, d.cfg.DockerBridges()[dockerstate.BridgeName(network)] == network
}

// RunsDockerContainers reports whether containerd has containers of Docker, which outlive dockerd with live-restore.
func (d *Directory) RunsDockerContainers(ctx context.Context) (bool, error) {
	running, err := d.cfg.Containerd.DockerContainers(ctx)
	return len(running) > 0, err
}

// hasDocker reports whether Docker is installed on this machine.
func (d *Directory) hasDocker() bool {
	_, err := os.Stat(d.dockerd.Socket())
	return err == nil || d.daemon.Load() != nil
}

// dockerLister lists Docker's containers through dockerd, because containerd knows only the running ones.
type dockerLister func(context.Context) ([]dockerstate.Listed, dockerstate.Daemon, error)

// listDocker is the dockerLister of a command. It leaves no connection open, and does not wait for a listing of Follow.
func (d *Directory) listDocker(ctx context.Context) (all []dockerstate.Listed, daemon dockerstate.Daemon, err error) {
	daemon.PID = d.dockerd.DaemonPID()
	if daemon.PID == "" {
		return nil, daemon, dockerstate.ErrStopped
	}
	if known := d.daemon.Load(); known != nil && known.PID == daemon.PID {
		daemon = *known
	} else if daemon.DataRoot, err = d.dockerd.DataRoot(ctx); err != nil {
		return nil, daemon, err
	}
	all, err = d.dockerd.List(ctx)
	return all, daemon, err
}

// addDocker adds Docker's containers.
func (s *scan) addDocker(ctx context.Context, now *Snapshot, list dockerLister) error {
	all, daemon, err := list(ctx)
	if err != nil {
		return fmt.Errorf("list Docker's containers: %w", err)
	}
	s.daemon.Store(&daemon)
	for _, listed := range all {
		c := s.fromListing(listed)
		if outsider := s.complete(c); !s.covers(outsider) {
			now.Outsiders = append(now.Outsiders, outsider)
			continue
		}
		now.Containers = append(now.Containers, s.complete(s.withDetails(c, listed, daemon.DataRoot)))
	}
	return nil
}

// withDetails adds the facts that only dockerd's files have.
func (s *scan) withDetails(c Container, listed dockerstate.Listed, dataRoot string) Container {
	details, err := dockerstate.ReadDetails(dataRoot, listed.ID)
	// A ReadDetails error is not fatal. The container may just have been removed, and unreadable files are
	// reported separately by `stellar check`.
	if err != nil {
		// Guess from the exit code whether a user stopped the container.
		details.StoppedByUser = listed.ExitCode() == exitKilled || listed.ExitCode() == exitTerminated
	}
	details.StoppedByUser = details.StoppedByUser && !s.dockerEvents.ExitedByItself(listed.ID, details.Started)
	c.Created = cmp.Or(details.Created, c.Created) // The listing's time is only precise to a second.
	c.Status = dockerStatus(listed, details, time.Now())
	c.Stateless = details.Stateless && c.Service != "" && !s.projects.Project(c.Project).Recorded
	c.Aliases, c.ExposedPorts, c.PublishedPorts = details.Aliases, details.ExposedPorts, DescribePorts(details.Ports, nil)
	return c
}

// fromListing converts an entry of Docker's container list to a Container.
func (s *scan) fromListing(l dockerstate.Listed) Container {
	c := Container{
		Key: events.Key{Namespace: dockerstate.Namespace, ID: l.ID}, Status: dockerStatus(l, dockerstate.Details{}, time.Now()),
		Running: l.State == "running", Name: l.Name(), Image: l.Image, ImageID: l.ImageID, Created: time.Unix(l.Created, 0),
		Labels: l.Labels, Mode: l.HostConfig.NetworkMode, ListedPorts: l.Ports,
		DockerAddresses: map[string]netip.Prefix{}, DockerNetworks: map[string]string{},
	}
	c.Project, c.Service = l.Compose()
	c.ServiceLabel = cmp.Or(s.userLabel(l, labels.Service), l.HostConfig.Annotations[labels.Service])
	requested := cmp.Or(l.Labels[labels.Network], l.HostConfig.Annotations[labels.Network])
	c.OptedOut = labelspec.Declines(requested, s.networks)
	if !c.OptedOut {
		c.Networks = NetworksInLabel(requested)
	}
	for name, attachment := range l.NetworkSettings.Networks {
		if address := attachment.Address(); address.IsValid() {
			c.EngineAddresses = append(c.EngineAddresses, address.Addr())
		}
		switch network := cmp.Or(s.bridges[dockerstate.BridgeName(name)], s.connections[name]); {
		case network == "" && !workload.NetworkMode(name).IsBuiltIn():
			c.PlainNetworks = append(c.PlainNetworks, name)
		case network != "" && !c.OptedOut:
			c.Networks = append(c.Networks, network)
			c.DockerAddresses[network], c.DockerNetworks[network] = attachment.Address(), name
		}
	}
	slices.Sort(c.PlainNetworks)
	c.PlainEngine = len(c.PlainNetworks) > 0 && !c.OptedOut
	return c
}

// userLabel returns one of Stellar's labels of a Docker container, unless the label is known to come from the image.
func (s *scan) userLabel(l dockerstate.Listed, key string) string {
	if l.Labels[key] == "" {
		return ""
	}
	all, _ := s.dockerNames() // Without Docker's files, every label counts as the user's.
	if i := slices.IndexFunc(all, func(n dockerstate.Names) bool { return n.ID == l.ID }); i >= 0 {
		return all[i].Labels[key]
	}
	return l.Labels[key]
}

// NetworksInLabel returns the networks that a value of the label stellar.io/network names.
func NetworksInLabel(value string) (networks []string) {
	for _, network := range ipam.SplitNames(strings.ReplaceAll(value, " ", "")) {
		if network == "true" {
			network = ipam.DefaultNetwork
		}
		networks = append(networks, network)
	}
	return networks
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
		ended.State, ended.Reason = api.ServiceCrashed, cmp.Or(ended.Reason, ReasonNotStarted)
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
