// Package inventory reports a node's containers with their states, and merges all nodes' reports for
// `stellar service ls`.
//
// A report covers only the containers of Stellar's networks and compose projects, including stopped containers. It is
// collected on demand, and is never replicated by Raft. If a node or a container engine does not answer, its services
// are shown as unknown, never as stopped. For diagnosis, a report also lists the plain networks of Docker's containers.
//
// The package runs in the agent. Start reading at inventory.go.
package inventory

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/endpoints"
	"stellar.io/stellar/ipam"
)

// Container is a container of this node.
type Container struct {
	events.Key // The namespace is dockerstate.Namespace for all of Docker's containers.
	Status

	Name             string
	Image            string
	ImageID          string // empty for the containers of nerdctl and ctr
	Created          time.Time
	Project, Service string // Service is empty for a one-off container (`compose run`).
	// Labels holds the container's labels. Inventory.Follow always provides all of them. For nerdctl and ctr
	// containers, Inventory.Collect provides only the labels that the agent uses.
	//
	// Treat the values as confidential, because they can contain secrets.
	Labels map[string]string
	Stray  bool
	// Stateless is true if the container is known to have no mount that keeps data. For Docker, the mounts are read
	// only if the project has no record, which would list its volumes.
	Stateless bool

	// Mode is the container's network mode. For nerdctl, it is set only if the container shares a network namespace.
	Mode workload.NetworkMode

	Networks    []string              // the container's Stellar networks, sorted; set even while it is stopped
	Addresses   map[string]netip.Addr // the container's attached addresses, by Stellar network
	Aliases     []string              // the container's DNS names besides Name and Service
	PlainEngine bool                  // The container is in a Docker or CNI network, but in no Stellar network.
	// DockerAddresses holds the container's addresses in managed and connected Docker networks. It is keyed by the name
	// of the Stellar network.
	DockerAddresses map[string]netip.Prefix
	// DockerNetworks maps the name of a Stellar network to the name of the corresponding Docker network.
	DockerNetworks map[string]string

	ExposedPorts   []string
	PublishedPorts []api.PublishedPort
}

// Status is the part of a Container that changes when its program starts or ends. api.ServiceInstance explains the fields.
type Status struct {
	State    api.ServiceState
	Health   api.ServiceHealth
	ExitCode int
	Since    time.Time
	Reason   string
}

// Inventory collects the containers of one node. It is safe for concurrent use.
type Inventory struct {
	node    string
	parts   service.Ready
	docker  dockerLister
	changed chan struct{} // wakes Follow

	connections func() map[string]string
}

// New returns the inventory of the named node.
//
// The connections callback returns a map from each connected Docker network's name to its Stellar network. The callback
// must not block.
func New(node, dockerSocket string, parts service.Ready, connections func() map[string]string) *Inventory {
	return &Inventory{node: node, parts: parts, connections: connections, docker: dockerLister{api: dockerstate.NewAPI(dockerSocket)}, changed: make(chan struct{}, 1)}
}

var errStarting = errors.New("the agent has not read containerd's containers yet")

// Collect returns the containers whose compose project satisfies match, in no particular order. For a container outside
// any project, match is called with "". On an error, the list still holds the containers of the engines that answered.
func (inv *Inventory) Collect(ctx context.Context, match func(project string) bool) ([]Container, error) {
	p, err := inv.parts()
	if err != nil {
		return nil, err
	}
	return inv.collect(ctx, inv.newScan(p, match))
}

func (inv *Inventory) collect(ctx context.Context, s *scan) ([]Container, error) {
	if !chans.Closed(s.Agent.Settled()) {
		return nil, errStarting
	}
	ofContainerd, containerdErr := s.containerdContainers(ctx)
	ofDocker, dockerErr := s.dockerContainers(ctx, &inv.docker)
	return append(ofContainerd, ofDocker...), errors.Join(containerdErr, dockerErr)
}

// scan holds the state of one pass over this node's containers.
type scan struct {
	*service.Parts
	match     func(project string) bool
	projects  record.File
	endpoints map[events.Key][]agent.Endpoint

	networks    []string          // the names of this node's Stellar networks
	bridges     map[string]string // the Stellar network of each managed Docker network, by the name of its bridge
	connections map[string]string // the Stellar network of each connected Docker network, by Docker's name

	outsiders []Container             // the containers that dockerContainers has skipped
	inDocker  []api.ContainerNetworks // all containers that dockerContainers has listed
	// sharing holds the containers of nerdctl that share a network namespace, whether or not the report covers them.
	sharing     []Container
	dockerNames map[string]string // Docker's name of each Stellar network in which dockerContainers has seen a container
}

func (inv *Inventory) newScan(p *service.Parts, match func(project string) bool) *scan {
	s := &scan{Parts: p, match: match, projects: p.Networks.Projects(), endpoints: map[events.Key][]agent.Endpoint{}}
	s.networks, s.dockerNames = p.Networks.Names(), map[string]string{}
	s.bridges, s.connections = p.Net.DockerBridges(), inv.connections()
	for _, e := range p.Agent.Endpoints() {
		key := events.Key{Namespace: dockerstate.PlainNamespace(e.Key.Namespace), ID: e.Key.ID}
		s.endpoints[key] = append(s.endpoints[key], e)
	}
	return s
}

// covers reports whether a container belongs in the report.
func (s *scan) covers(c Container) bool {
	inNetwork := len(c.Networks) > 0 || len(s.endpoints[c.Key]) > 0
	ownerInNetwork := len(s.endpoints[c.mainKey()]) > 0
	isStellars := inNetwork || ownerInNetwork || s.projects.Project(c.Project).Recorded
	return isStellars && s.match(c.Project)
}

// complete returns c with the agent's data added: its networks, addresses, aliases, published ports and Stray flag.
func (s *scan) complete(c Container) Container {
	c.Stray, c.Addresses = s.projects.IsStray(c.ID), map[string]netip.Addr{}
	for _, e := range s.endpoints[c.Key] {
		if e.Network != "" {
			c.Networks = append(c.Networks, e.Network)
		}
		switch e.State {
		case agent.StateAttached, agent.StateProvisional, agent.StateShared:
			c.Addresses[e.Network] = e.Address
		}
		c.Aliases = slices.Concat(c.Aliases, []string{e.Hostname, e.Service}, ipam.SplitNames(e.Names.Secondary), ipam.SplitNames(e.Names.Aliases))
		c.PublishedPorts = append(c.PublishedPorts, endpoints.DescribePorts(e.Ports, e.IPv6Ports)...)
	}
	slices.Sort(c.Networks)
	c.Networks = slices.Compact(c.Networks)
	c.PlainEngine = c.PlainEngine && len(c.Networks) == 0
	return c
}
