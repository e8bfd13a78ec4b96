package dockerstate

import (
	"context"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/workload"
)

// Listed is a container in dockerd's listing, which includes stopped containers.
type Listed struct {
	ID             string
	Names          []string // "/NAME", and "/OTHER/ALIAS" for each legacy --link to this container
	Image, ImageID string
	Created        int64  // in seconds since 1970
	State          string // created, running, paused, restarting, removing, exited or dead
	Status         string // such as "Up 2 hours (healthy)" or "Exited (1) 5 seconds ago"
	Labels         map[string]string
	Ports          ListedPorts
	HostConfig     struct {
		NetworkMode workload.NetworkMode
		Annotations map[string]string // listed by Docker 27 and later
	}
	NetworkSettings struct{ Networks map[string]Attachment }
}

// ListedPorts are the exposed ports of a container. Docker lists a published port once for each IP version.
type ListedPorts []ListedPort

// ListedPort is an exposed port. IP and PublicPort are set if Docker publishes it.
type ListedPort struct {
	IP                      string
	PrivatePort, PublicPort uint16
	Type                    string
}

// Published returns the published TCP and UDP ports. A port at both 0.0.0.0 and :: becomes one port without an address.
func (ports ListedPorts) Published() []publish.Port {
	bound := map[publish.Port]bool{}
	for _, p := range ports {
		protocol := map[string]uint8{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP}[p.Type]
		addr, _ := netip.ParseAddr(p.IP) // An empty IP gives the zero Addr, which means all addresses.
		if protocol != 0 && p.PublicPort != 0 {
			bound[publish.Port{Protocol: protocol, HostPort: p.PublicPort, Container: p.PrivatePort}.WithAddress(addr)] = true
		}
	}
	merged := map[publish.Port]bool{}
	for p := range bound {
		if bound[p.WithAddress(netip.IPv4Unspecified())] && bound[p.WithAddress(netip.IPv6Unspecified())] {
			p.Family = publish.Both
		}
		merged[p] = true
	}
	return slices.Collect(maps.Keys(merged))
}

// Attachment is a container's membership in one Docker network.
type Attachment struct {
	NetworkID   string
	IPAddress   string
	IPPrefixLen int
	Aliases     []string // missing from a listing
}

// Address returns the endpoint's IPv4 address with its prefix length, or the zero Prefix if it has no such address.
func (e Attachment) Address() netip.Prefix {
	addr, err := netip.ParseAddr(e.IPAddress)
	if err != nil {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(addr, e.IPPrefixLen)
}

// List returns all containers. Unlike `docker inspect`, it does not block while a container is starting.
func (a *API) List(ctx context.Context) (list []Listed, err error) {
	err = a.Get(ctx, "/containers/json", "{}", &list)
	return list, err
}

// DataRoot returns the directory of dockerd's files.
func (a *API) DataRoot(ctx context.Context) (string, error) {
	var info struct{ DockerRootDir string }
	err := a.Get(ctx, "/info", "", &info)
	return info.DockerRootDir, err
}

// Name returns the container's name without the leading slash. It skips the aliases that a legacy --link adds to Names.
func (l Listed) Name() string {
	for _, name := range l.Names {
		if strings.LastIndexByte(name, '/') == 0 {
			return name[1:]
		}
	}
	return l.ID
}

// Compose returns the container's compose project and service. Both are "" if compose did not create the container. A
// one-off container has a project but no service.
func (l Listed) Compose() (project, service string) {
	switch {
	case l.Labels[composeHash] == "":
		// Without compose's config-hash label, the project and service labels may just be inherited from an image made
		// by `docker compose build`.
		return "", ""
	case IsOneOff(l.Labels):
		return l.Labels[composeProject], ""
	}
	return l.Labels[composeProject], l.Labels[composeService]
}

var (
	healthInStatus   = regexp.MustCompile(`\((?:health: )?(starting|healthy|unhealthy)\)$`)
	exitCodeInStatus = regexp.MustCompile(`^\w+ \((-?\d+)\)`)
)

// Health returns starting, healthy or unhealthy, or "" if no health check runs.
func (l Listed) Health() string {
	if match := healthInStatus.FindStringSubmatch(l.Status); match != nil {
		return match[1]
	}
	return ""
}

// ExitCode returns the exit code of an exited or restarting container, and 0 for any other container.
func (l Listed) ExitCode() (code int) {
	if match := exitCodeInStatus.FindStringSubmatch(l.Status); match != nil {
		code, _ = strconv.Atoi(match[1]) // The pattern has only digits.
	}
	return code
}

// Details are the facts about a container that dockerd's listing lacks.
type Details struct {
	Created           time.Time
	Started, Finished time.Time
	StoppedByUser     bool // set by `docker stop`, and by `docker kill` with any signal; Docker's API does not show this
	OutOfMemory       bool
	FailedToStart     bool
	Stateless         bool     // no mount keeps data, not even a volume that the image declares; see workload.KeepsData
	Restarts          int      // the number of automatic restarts since a user last started the container
	Aliases           []string // the container's name and aliases in all its user-defined networks
	ExposedPorts      []string // such as 80/tcp, sorted
	Ports             []publish.Port
}

// ReadDetails reads a container's details from its config.v2.json under dockerd's data root.
func ReadDetails(dataRoot, id string) (Details, error) {
	var c struct {
		config
		State struct {
			StartedAt, FinishedAt time.Time
			OOMKilled             bool
			Error                 string
		}
		Created                time.Time
		RestartCount           int
		HasBeenManuallyStopped bool
		MountPoints            map[string]Mount
	}
	if err := readJSON(filepath.Join(dataRoot, "containers", id, configFile), &c); err != nil {
		return Details{}, err
	}
	_, networks := c.networks()
	return Details{
		Created: c.Created, Started: c.State.StartedAt, Finished: c.State.FinishedAt, Restarts: c.RestartCount,
		StoppedByUser: c.HasBeenManuallyStopped, OutOfMemory: c.State.OOMKilled, FailedToStart: c.State.Error != "",
		Aliases: c.namesIn(networks), ExposedPorts: c.exposedPorts(), Ports: c.NetworkSettings.Ports.ports(),
		Stateless: !slices.ContainsFunc(slices.Collect(maps.Values(c.MountPoints)), Mount.keepsData),
	}, nil
}
