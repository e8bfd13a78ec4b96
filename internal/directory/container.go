package directory

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/raftstore/holder"
)

// Snapshot holds this node's containers at one moment.
type Snapshot struct {
	// Containers lists the containers of Stellar's networks and projects, also the stopped ones, in no particular order.
	Containers []Container
	// Outsiders are Docker's other containers. Their Status comes from dockerd's list alone.
	Outsiders []Container
	// Sharing lists the running containers of nerdctl that share a network namespace with the host or with each other,
	// whether or not they are among the Containers.
	Sharing []Container
	// DockerErr or ContainerdErr is set if that engine has not answered. None of its containers are listed then.
	DockerErr, ContainerdErr error
	// DockerMayStart means that Docker has not been found yet, but the machine may still be booting.
	// Follow clears the flag once it has run for bootTime.
	DockerMayStart bool
	// Connections maps the name of each connected Docker network to its Stellar network.
	Connections map[string]string
	// Leases holds the addresses that this node has allocated, even if no engine answers.
	Leases map[netip.Addr]holder.Lease
}

// Err says why containers may be missing, or returns nil.
func (s *Snapshot) Err() error {
	if errors.Is(s.ContainerdErr, errStarting) {
		return errStarting
	}
	return errors.Join(s.ContainerdErr, s.DockerErr)
}

// All returns the Containers and the Outsiders.
func (s *Snapshot) All() []Container { return slices.Concat(s.Containers, s.Outsiders) }

// DockerNetworks maps each Stellar network to its name in this machine's Docker. A managed network is missing until it
// has a container. Of several connected Docker networks, the first by name counts.
func (s *Snapshot) DockerNetworks() map[string]string {
	names := map[string]string{}
	for _, c := range s.All() {
		maps.Copy(names, c.DockerNetworks)
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(s.Connections))) {
		names[s.Connections[name]] = name
	}
	return names
}

// Container is a container of this node.
type Container struct {
	events.Key // The namespace is dockerstate.Namespace for all of Docker's containers.
	Status
	// Running is true while the program runs. Unlike State, it is also true between the crashes of a restart loop.
	Running          bool
	Name             string
	Image            string
	ImageID          string // empty for the containers of nerdctl and ctr
	Created          time.Time
	Project, Service string // from compose; Service is empty for a one-off container (`compose run`)
	// ServiceLabel is the user's label or annotation stellar.io/service in lower case, or "".
	ServiceLabel string
	// Labels holds all labels. Treat the values as confidential, because they can contain secrets.
	Labels map[string]string
	Stray  bool
	// Stateless is true if the container is known to have no mount that keeps data. For Docker, it is set only if the
	// project has no record, which would list its volumes.
	Stateless bool

	// NotReady is empty if this node's DNS server counts the container as ready, and otherwise gives the one reason.
	NotReady string
	// Notice says why a readiness probe of the container fails, or is empty.
	Notice string

	// Mode is the container's network mode. For nerdctl, it is set only if the container shares a network namespace.
	Mode     workload.NetworkMode
	Detached bool // The container is a sidecar that has lost its main container's network namespace.
	OptedOut bool // The label stellar.io/network keeps a Docker container out of all Stellar networks.

	Endpoints   []Endpoint
	Networks    []string              // the container's Stellar networks, sorted; set even while it is stopped
	Addresses   map[string]netip.Addr // the container's attached addresses, by Stellar network
	Aliases     []string              // the container's DNS names besides Name and Service
	PlainEngine bool                  // The container is in a Docker or CNI network, but in no Stellar network.

	// DockerAddresses holds the container's addresses in managed and connected Docker networks, and DockerNetworks
	// holds Docker's names of these networks. Both are keyed by the name of the Stellar network.
	DockerAddresses map[string]netip.Prefix
	DockerNetworks  map[string]string
	PlainNetworks   []string     // the container's other user-defined Docker networks, sorted
	EngineAddresses []netip.Addr // the container's IPv4 addresses in all Docker networks

	ExposedPorts   []string
	PublishedPorts []api.PublishedPort
	// ListedPorts are the exposed and published ports in dockerd's list, which has them for the Outsiders too.
	ListedPorts dockerstate.ListedPorts
}

// Status is the part of a Container that changes when its program starts or ends. api.ServiceInstance explains the fields.
type Status struct {
	State    api.ServiceState
	Health   api.ServiceHealth
	ExitCode int
	Since    time.Time
	Reason   string
}

// IsStopped reports whether the container has no process, and its engine is not about to start one.
func (s Status) IsStopped() bool {
	return slices.Contains([]api.ServiceState{api.ServiceCreated, api.ServiceStopped, api.ServiceCompleted, api.ServiceCrashed}, s.State)
}

// IsDocker reports whether Docker has created the container.
func (c Container) IsDocker() bool { return c.Namespace == dockerstate.Namespace }

// MainKey returns the key of the container whose network namespace a sidecar shares. The ID is empty for any other container.
func (c Container) MainKey() events.Key {
	return events.Key{Namespace: c.Namespace, ID: c.Mode.Container()}
}

// plainKey returns the Key of the Container that has the given key in containerd.
func plainKey(key events.Key) events.Key {
	return events.Key{Namespace: dockerstate.PlainNamespace(key.Namespace), ID: key.ID}
}
