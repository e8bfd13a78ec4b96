package traefik

import (
	"slices"
	"time"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Network describes a network with discovery, as the machine that serves the socket sees it.
type Network struct {
	Self ipam.NodeID
	// Connected is true if the network is a connected Docker network on the socket's machine. Then equal services of
	// two machines are merged only if their containers are replicas.
	Connected bool
	Splits    project.Splits
	// Containers must include the stopped containers, so that a name keeps its owner while its container restarts.
	// The containers of Self come first.
	// The order of the other machines must be stable, because it decides the suffix of a name that several machines share.
	Containers []Container
	LeftOut    []LeftOut
	// WithoutTraefik lists the machines that are known to run no Traefik.
	WithoutTraefik []ipam.NodeID
	// Readers has the settings of each Traefik that reads the socket.
	Readers []Reader
}

// Container is a container of the network.
type Container struct {
	project.Identity
	NodeName string
	Name     string
	Aliases  []string // its DNS names besides Name and Service
	Domains  []string // the domains that may follow one of its names, such as the name of its Docker network
	// UniqueName is a DNS name that leads only to this container. It is empty if the container has none.
	UniqueName string
	Labels     map[string]string
	State      State
	// IsUnready is true if the container is paused, or has not passed its health check. Traefik then ignores its labels.
	IsUnready bool
}

// State says whether a container can serve requests. It has no influence on which machine owns a name.
type State int

// The states of a container.
const (
	Stopped State = iota
	Running
	Unreachable // The container was running when its machine was last reachable.
	Removed     // The container keeps its names for RemovalGrace.
)

// RemovalGrace is how long the caller must keep a removed container in Network.Containers if Result.KeepAfterRemoval
// asks for that. An update removes a container before it creates the next one, and no name may change its owner meanwhile.
const RemovalGrace = 5 * time.Minute

// LeftOut describes how the network's labels depend on a container outside the network. Either Middleware or Host is set.
type LeftOut struct {
	Node                    ipam.NodeID
	NodeName, ContainerName string
	Host                    string // a name of the container that is one of Config.RequestedHosts
	Middleware              Name   // a middleware that the container defines
	// IsCopied is true if the network's containers define the middleware with the same settings.
	IsCopied bool
}

// container is a Container with its parsed labels.
type container struct {
	Container
	Config
	defaultRule string // see Reader.expandDefaultRule
}

// isConfigured reports whether Traefik reads the container's labels now.
func (c *container) isConfigured() bool {
	if c.allowsNonRunning {
		return c.State != Removed
	}
	isUp := c.State == Running || c.State == Unreachable
	return isUp && !c.IsUnready
}

// shareNames reports whether any container of the first list and any container of the second list share their names as
// they would on one Docker host. Replicas do so, and so do all services of a split project.
func (n Network) shareNames(first, second []project.Identity) bool {
	return slices.ContainsFunc(first, func(a project.Identity) bool {
		return slices.ContainsFunc(second, func(b project.Identity) bool { return n.Splits.SharesNames(a, b) })
	})
}
