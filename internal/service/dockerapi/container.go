// Package dockerapi serves the read-only part of Docker's API with which proxies find containers. It answers from a
// List in memory, and has no connection to dockerd.
//
// The package runs in the agent. Start reading at server.go.
package dockerapi

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// The states of a container that this package distinguishes.
const (
	Created    = "created"
	Running    = "running"
	Paused     = "paused"
	Restarting = "restarting"
	Exited     = "exited"
)

// The results of a health check.
const (
	Starting  = "starting"
	Healthy   = "healthy"
	Unhealthy = "unhealthy"
)

// Container holds everything that the API discloses about a container. Nodes exchange and save it as JSON.
type Container struct {
	ID       string            `json:"id"` // 64 hexadecimal digits
	Name     string            `json:"name"`
	Image    string            `json:"image,omitempty"`
	ImageID  string            `json:"imageID,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"`
	State    string            `json:"state"`
	Health   string            `json:"health,omitempty"` // empty without a health check
	ExitCode int               `json:"exitCode,omitempty"`
	Created  time.Time         `json:"created,omitzero"`
	Since    time.Time         `json:"since,omitzero"` // when the container started or exited; zero if unknown
	Ports    []Port            `json:"ports,omitempty"`
	// Address is zero for a stopped container, and for a sidecar.
	Address netip.Addr `json:"address,omitzero"`
	// DockerAddress is the container's address and prefix length in a Docker network of this machine. Clients
	// in that Docker network see it in place of Address. It is zero for the containers of other machines.
	DockerAddress netip.Prefix `json:"dockerAddress,omitzero"`
	// DockerNetwork is Docker's name for the network on the container's machine. It is empty for other engines.
	DockerNetwork string `json:"dockerNetwork,omitempty"`
	// NetworkOf is the ID of the container whose network namespace a sidecar shares.
	NetworkOf string `json:"networkOf,omitempty"`
}

// Port is an exposed port.
type Port struct {
	Number   uint16 `json:"number"`
	Protocol string `json:"protocol"`
}

func (p Port) String() string { return fmt.Sprintf("%d/%s", p.Number, p.Protocol) }

// HasProcess reports whether the container is running or paused.
func (c *Container) HasProcess() bool { return c.State == Running || c.State == Paused }

// active reports whether `docker ps` without --all lists the container. It corresponds to Docker's State.Running.
func (c *Container) active() bool { return c.HasProcess() || c.State == Restarting }

// sameRoute reports whether a proxy derives the same configuration from both versions of a container.
func (c *Container) sameRoute(o *Container) bool {
	sameAddresses := c.Address == o.Address && c.DockerAddress == o.DockerAddress
	sameTarget := sameAddresses && c.NetworkOf == o.NetworkOf && slices.Equal(c.Ports, o.Ports)
	return sameTarget && maps.Equal(c.Labels, o.Labels)
}

// status returns the text for the STATUS column of `docker ps`.
func (c *Container) status(now time.Time) string {
	var age, ago string
	if !c.Since.IsZero() {
		age = " " + durationText(now.Sub(c.Since))
		ago = age + " ago"
	}
	switch {
	case c.State == Created:
		return "Created"
	case c.State == Restarting:
		return fmt.Sprintf("Restarting (%d)%s", c.ExitCode, ago)
	case c.State == Paused:
		return "Up" + age + " (Paused)"
	case c.State != Running:
		return fmt.Sprintf("Exited (%d)%s", c.ExitCode, ago)
	case c.Health == Starting:
		return "Up" + age + " (health: starting)"
	case c.Health != "":
		return "Up" + age + " (" + c.Health + ")"
	}
	return "Up" + age
}

// durationText formats d in the largest unit that gives a count of at least 2, such as "90 minutes" or "2 hours".
func durationText(d time.Duration) string {
	const day = 24 * time.Hour
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{7 * day, "weeks"}, {day, "days"}, {time.Hour, "hours"}, {time.Minute, "minutes"}, {time.Second, "seconds"}} {
		if d >= 2*unit.length {
			return fmt.Sprintf("%d %s", d/unit.length, unit.name)
		}
	}
	return "1 second"
}

// Network describes the network that all containers of a List are in.
type Network struct {
	ID       string         `json:"id"` // 64 hexadecimal digits
	Name     string         `json:"name"`
	Internal bool           `json:"internal,omitempty"`
	Prefixes []netip.Prefix `json:"prefixes"`

	dockerNames   []string       // Docker's names for the network that differ from Name; set by List.Set
	clientSubnets []netip.Prefix // the Docker subnets that the client is in; set by snapshot.seenBy
}
