// Package directory is the one place where a node observes its containers. It joins the agent's endpoints, the node's
// leases, containerd's records and dockerd's list. Every result is immutable.
//
// The facts come at two costs:
//   - Leases and Endpoints read memory only. DNS and forwarded ports use them, so a hanging engine delays neither.
//   - Read, Follow and DockerContainers ask the engines, and so know the stopped containers too. An engine that does
//     not answer lists no containers, and its error says that they are unknown.
//
// The directory never connects to a stopped dockerd, because systemd's docker.socket would start it. It asks no engine
// unless a command calls it or Follow runs. The agent does not read the directory, so no container's start waits for it.
//
// The package runs in the agent. Start reading at directory.go; container.go has the types.
package directory

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// Agent is the part of agent.Agent that reports containers. No method blocks.
type Agent interface {
	Settled() <-chan struct{}
	Containers() map[events.Key]string
	EndpointsWith(wanted func(*Endpoint) bool) []Endpoint
	Paused() map[events.Key]bool
	DetachedSidecars() []agent.DetachedSidecar
}

// Containerd is the part of events.Client that reads containers.
type Containerd interface {
	Look(context.Context, events.Key) (events.Container, error)
	AllLabels(context.Context, events.Key) (map[string]string, error)
	Ignored(namespace string) bool
	DockerContainers(context.Context) ([]events.Container, error)
	DockerNames() ([]dockerstate.Names, bool)
}

// Networks is the part of networks.Manager that reports this node's networks, leases and compose projects.
type Networks interface {
	Names() []string
	All() []holder.Lease
	Projects() record.File
}

// Readiness is the part of feeder.Announcer that reports how DNS judges an address. No method blocks.
type Readiness interface {
	Notice(ipam.Owner, netip.Addr) string
	NotReady(ipam.Owner, netip.Addr) string
}

// Config holds the sources of a Directory. All fields are required, and no function may block.
type Config struct {
	Agent        Agent
	Containerd   Containerd
	Networks     Networks
	Readiness    Readiness
	DockerSocket string
	// DockerBridges maps the bridge of each managed Docker network to its Stellar network.
	DockerBridges func() map[string]string
	// Connections maps the name of each connected Docker network to its Stellar network.
	Connections func() map[string]string
	// HealthChanged is called when Docker's events may have changed the Health of a Lease.
	HealthChanged func()
}

// Directory observes the containers of one node. It is safe for concurrent use.
type Directory struct {
	cfg          Config
	dockerd      *dockerstate.API
	dockerEvents *dockerstate.Follower
	daemon       atomic.Pointer[dockerstate.Daemon] // the latest dockerd that has answered; nil before the first
	usedDocker   atomic.Bool                        // see UsedDocker

	mu        sync.Mutex             // guards followers
	followers map[chan struct{}]bool // the channel that wakes each call of Follow
}

// New returns a Directory that has not connected to an engine. Call Run.
func New(cfg Config) *Directory {
	d := &Directory{cfg: cfg, dockerd: dockerstate.NewAPI(cfg.DockerSocket), followers: map[chan struct{}]bool{}}
	d.dockerEvents = dockerstate.NewFollower(dockerstate.FollowerConfig{
		Socket: cfg.DockerSocket, HealthChanged: cfg.HealthChanged, ListChanged: d.Changed,
	})
	return d
}

// Run receives dockerd's events while a reader needs them, until ctx ends.
func (d *Directory) Run(ctx context.Context) error { return d.dockerEvents.Run(ctx) }

// Settled reports whether the agent has read containerd's containers once. Until then, endpoints may be missing.
func (d *Directory) Settled() bool { return chans.Closed(d.cfg.Agent.Settled()) }

// Connections maps the name of each connected Docker network to its Stellar network. It does not block.
func (d *Directory) Connections() map[string]string { return d.cfg.Connections() }

// Filter selects containers by their compose project and their ServiceLabel, either of which may be "".
type Filter func(project, serviceLabel string) bool

var errStarting = errors.New("the agent has not read containerd's containers yet")

// Read asks the engines now, so its result shows every command that has returned before the call. It blocks until
// they answer or ctx ends. A filter saves one lookup in containerd for each container that it rejects; nil selects all.
func (d *Directory) Read(ctx context.Context, wanted Filter) *Snapshot {
	if !d.Settled() {
		return &Snapshot{ContainerdErr: errStarting, DockerErr: errStarting, Connections: d.Connections()}
	}
	return d.newScan(wanted).run(ctx, d.listDocker)
}
