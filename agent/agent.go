// Package agent attaches containers to their networks: a hint says that a container may
// have changed, the agent inspects it, and leases and endpoints follow from what it finds.
//
//	hint → pass: inspector (containerd, leases, kernel) → facts → decide (pure) → steps → reporter
//
// A subject is whom a worker handles: a container of containerd, or an attachment that a
// CNI client made for a namespace of no such container. For each of its owners, that is for
// each interface, there is a record with the lease, the endpoint and what is asked for. A
// container has one current record for each of its networks. The facts of each record lead to
// its steps in the same way, whether it is current or a former one of which something is left.
//
// One worker at a time handles a subject, several are handled at once, and every step is
// idempotent, so that a hint that is lost, doubled or late costs time and nothing else. The
// agent declares the interfaces that it consumes; package internal/node wires the real ones.
package agent

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/pendingdel"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore/holder"
)

// Containers answers what a container is now. An error that is not
// events.ErrNotFound proves nothing.
type Containers interface {
	Look(ctx context.Context, key events.Key) (events.Container, error)
	// LookRecord is Look without the task. It answers while a task is being created.
	LookRecord(ctx context.Context, key events.Key) (events.Container, error)
	// Kill ends the container's task if its init process still is pid. A task
	// that has ended is no error.
	Kill(ctx context.Context, key events.Key, pid int) error
	// RestartSidecar restarts a sidecar in its main container's network namespace.
	RestartSidecar(ctx context.Context, r events.SidecarRestart) error
	// RestoreRestartPolicy restores a restart policy that a command has suspended.
	RestoreRestartPolicy(ctx context.Context, key events.Key) error
}

// Leases hands out the addresses of this node's subnet. All methods are safe for
// concurrent use, and idempotent by owner.
type Leases interface {
	Bind(ctx context.Context, r holder.BindRequest) (holder.Lease, error)
	Release(ctx context.Context, o ipam.Owner) error
	Attached(o ipam.Owner, attached bool)
	Lookup(o ipam.Owner) (holder.Lease, bool)
	All() []holder.Lease
}

// Config is what an Agent needs. It is not changed after New.
type Config struct {
	NodeName   string
	Containers Containers
	Leases     Leases
	Network    Network
	Networks   Networks
	Logger     *slog.Logger // nil discards
	Metrics    *Metrics     // nil: nobody reads them
	Hold       Hold         // nil: no program is held
	NameFiles  NameFiles    // nil: containers keep their resolv.conf and hosts
	Exits      Exits        // nil: no network has an exit
	// ClientCNI reports whether the client that makes a container will give it a network
	// by CNI, though its record does not say so. nil: no client does.
	ClientCNI func(events.Key) bool
	// StoreHostname writes the host name that the agent gives a container into that container's spec; see
	// events.Client.StoreHostname. If it is nil, a task that starts without the agent has the machine's name.
	StoreHostname func(ctx context.Context, key events.Key, created time.Time, name string) error
	// Barred returns why the agent may make no new endpoint now, nil when it may. Existing
	// endpoints stay, and the agent adopts them after a restart. nil: never barred. Calls are
	// concurrent.
	Barred func() error
	// OnChange, if set, is called after each Change. Calls are concurrent, and must not block, because a container's
	// program may be held meanwhile.
	OnChange func(Change)
	// Retention lets Docker containers keep their leases through a stop. If it is nil, they never do.
	Retention Retention
	// Dir keeps what was asked for by other means than labels; "": in memory only.
	Dir string
	// PendingDels has the CNI DELs that arrived while no agent ran. A queue needs Dir.
	PendingDels pendingdel.Queue
	// Node tells this node's CNI attachments from those with the same ID on other nodes.
	Node ipam.NodeID
	// Boot is the id of the machine's present boot; "": not known.
	Boot string
	// IgnoreNamespaces are the containerd namespaces that the agent leaves alone.
	IgnoreNamespaces []string
	// Workers bounds how many containers the agent handles at once; 0 means 128.
	Workers int
}

// defaultWorkers is generous: most of a worker's time is waiting for containerd,
// a commit, or a dying namespace (up to 200 ms), and new tasks must not queue
// behind those.
const defaultWorkers = 128

// Agent converges the containers of this node. Make it with New, run it with Run.
type Agent struct {
	cfg Config
	log *slog.Logger
	// now, waits and onExit are time.Now, realWaits and waitExit, except in a simulation, which has its own
	// time and no goroutines.
	now    func() time.Time
	waits  waits
	onExit func(ctx context.Context, proc Process, then func())
	queue  *queue
	events *eventLog
	// requests are networks asked for by other means than labels. locks lets one call at
	// a time change each of them.
	requests *requests
	picker   portPicker
	history  *addressHistory
	locks    chans.Locks[subject]
	adoption chan struct{} // closed when the agent has adopted what an earlier one left
	started  time.Time     // of the adoption

	pendingDelsDone chan struct{} // closed after adoption, when CNI's ADDs may begin

	networks networkVersions

	mu         sync.Mutex // guards the block; never locked over I/O
	containers map[subject]*container
	hints      map[subject]*hint
	duringPass map[subject][]events.Hint // has a key for each running pass; see scheduleInspection
	clients    map[subject]*client
	looking    map[subject]context.CancelFunc // ends a look under way when a client begins to wait
	passes     uint64                         // passes begun, over all containers
	attaching  map[netsetup.NSID]subject      // who has entered a namespace, to make an endpoint
	ports      publish.Table[ipam.Owner]      // published or about to be; see reservePorts
	settled    chan struct{}                  // closed when the containers of the first listing have been handled
	pending    map[subject]bool               // those that have not; nil before the first listing
	reclaiming map[ipam.Owner]bool            // owners whose address another container waits for
	doubt      doubt
	link       linkState

	watchers sync.WaitGroup // the goroutines besides the workers
}

type linkState struct {
	connected bool
	since     time.Time
	err       error
}

// New returns an agent that has not started.
func New(cfg Config) *Agent {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Metrics == nil {
		cfg.Metrics = NewMetrics(prometheus.NewRegistry())
	}
	if cfg.Workers == 0 {
		cfg.Workers = defaultWorkers
	}
	a := &Agent{
		cfg: cfg, log: cfg.Logger, now: time.Now, queue: newQueue(), events: newEventLog(),
		requests: newRequests(cfg.Dir, cfg.Boot), adoption: make(chan struct{}), settled: make(chan struct{}), pendingDelsDone: make(chan struct{}),
		containers: map[subject]*container{}, hints: map[subject]*hint{}, duringPass: map[subject][]events.Hint{},
		clients: map[subject]*client{}, looking: map[subject]context.CancelFunc{},
		attaching: map[netsetup.NSID]subject{}, history: newAddressHistory(cfg.Dir), reclaiming: map[ipam.Owner]bool{},
	}
	a.onExit, a.waits = a.waitExit, realWaits{}
	return a
}

// Run adopts the endpoints in the kernel, then works until ctx ends and all workers
// have returned. It removes nothing when it ends: the data plane outlives it.
func (a *Agent) Run(ctx context.Context) error {
	if err := a.adopt(ctx); err != nil {
		return err
	}
	close(a.adoption)
	a.watchers.Go(func() { a.history.keepSaved(ctx, a.log) })
	a.watchers.Go(func() { a.rewriteRequests(ctx) })
	a.watchers.Go(func() { a.finishPendingDels(ctx) })
	a.queue.run(ctx, a.cfg.Workers, a.work)
	a.watchers.Wait()
	a.closeAll()
	return nil
}

// Endpoint describes a container in one network that it asks for, or still has. Fields are zero where they do not apply.
type Endpoint struct {
	Key            events.Key
	Name           string // what nerdctl calls the container; "": it has no other than its id
	Owner          ipam.Owner
	Network        string
	Address        netip.Addr
	MAC            string
	Ifname         string
	HostIfname     string
	State          State
	Grade          Grade
	Source         string
	Hostname       string
	Service        string // the name that it shares with others, by label
	ServiceByLabel bool   // Service comes from stellar.io/service, and not from compose
	// ComposeService is set if that label has replaced the compose service of a Docker container, which is then an alias.
	ComposeService string
	Ready          uint16 // it is ready while this port of TCP takes connections; 0: always
	ReadyPath      string // if set, the probe at the port Ready is an HTTP request for this path
	HealthCheck    bool   // Docker runs a health check in it
	Reason         string
	RejectCode     string    // labels.RejectError.Code; also set if a rejected container keeps its endpoint until its task ends
	Since          time.Time // when State was reached
	Created        time.Time // the container's creation time
	PID            int
	Strict         bool   // it must not run without its network
	NetNS          uint64 // inode of the namespace
	DefaultRoute   bool
	MTU            int            // asked for; 0: the node's
	Phases         []Phase        // of the last attach
	Ports          []publish.Port // that it publishes now
	IPv6Ports      []publish.Port // those of Ports that are open to IPv6 clients
	// Names are its DNS names besides its id, Hostname and Service. They are valid if NamesKnown:
	// the agent has read the container's labels.
	Names      ipam.LeaseNames
	NamesKnown bool
	ResolvConf ResolvConf
	Links      []labels.Link // valid if NamesKnown; the same on all endpoints of a container
	Resolvers  []netip.Addr  // of stellar.io/dns; as Links
	// Position orders the endpoints of one container, which have the same Key: 0 for its first network.
	Position   int
	Multihomed bool // its container has other endpoints
	Down       bool // its CNI client has taken it down
	// DockerResolver: queries to 127.0.0.11 leave by this endpoint, if the node has a DNS server.
	DockerResolver bool
	// IPv6Address is set only while the interface has it. IPv6Reason says why it has none although IPv6 is on.
	IPv6Address netip.Addr
	IPv6Reason  string
	// IPv6Fix says how to change the container, if its own settings are that reason.
	IPv6Fix string
	// DockerAddress is set for a container that uses Docker's interface. It has this address, and the host translates Address to it.
	DockerAddress netip.Addr
	// ConnectedNetwork is the name of the connected Docker network for which the container has this endpoint, if any.
	// ConnectedAddress is the container's address in that Docker network.
	ConnectedNetwork string
	ConnectedAddress netip.Addr
	// Secondary and HostAddress have the meaning of the fields of netsetup.Endpoint.
	Secondary   bool
	HostAddress netip.Addr
	// NoDNSRoute is true if the container uses Docker's resolver, and therefore has no route to the node's DNS address.
	NoDNSRoute bool
	// DockerPorts are those that Docker publishes. Only one endpoint of a container has them.
	DockerPorts []publish.Port
}

// isUp reports whether the container has its interface.
func (e *Endpoint) isUp() bool { return e.State == StateAttached || e.State == StateProvisional }

// Phase is one part of an attach and how long it took.
type Phase struct {
	Name     string
	Duration time.Duration
}

// Grade says whether an endpoint was ready before its program's first instruction. The
// agent verifies it and assumes nothing.
type Grade string

const (
	// GradeSync: the client waited for the endpoint before it started the program.
	GradeSync Grade = "sync"
	// GradeHeld: the hold kept the program from its first instruction until the endpoint
	// was up.
	GradeHeld Grade = "held"
	// GradeEarly: the program had not been started when the endpoint was up.
	GradeEarly Grade = "early"
	// GradeLate: the program may have run before the endpoint was up, or before it could resolve the cluster's names.
	GradeLate Grade = "late"
	// GradeAdopted: the endpoint was there when this agent started.
	GradeAdopted Grade = "adopted"
)

// Endpoints returns what is known now, sorted by namespace, id and position.
func (a *Agent) Endpoints() []Endpoint {
	return a.EndpointsWith(func(*Endpoint) bool { return true })
}

// EndpointsWith returns the endpoints for which wanted is true. The function wanted runs under a lock, and must neither
// change nor keep its argument.
func (a *Agent) EndpointsWith(wanted func(*Endpoint) bool) []Endpoint {
	var out []Endpoint
	a.mu.Lock()
	for _, c := range a.containers {
		for _, r := range c.current() {
			if e := &r.shared.shown; e.State != "" && wanted(e) {
				out = append(out, *e)
			}
		}
	}
	a.mu.Unlock()
	for i := range out {
		a.judgeReplication(&out[i])
	}
	slices.SortFunc(out, func(x, y Endpoint) int {
		return cmp.Or(cmp.Compare(x.Key.Namespace, y.Key.Namespace), cmp.Compare(x.Key.ID, y.Key.ID),
			cmp.Compare(x.Position, y.Position), cmp.Compare(x.Owner.Interface, y.Owner.Interface))
	})
	return out
}

// reasonProvisional is shown while no leader has confirmed a lease.
const reasonProvisional = "the lease is not replicated yet: no leader answers"

// judgeReplication sets or ends the provisional state of an endpoint: replication of a
// lease does not make a worker look at its container.
func (a *Agent) judgeReplication(e *Endpoint) {
	if !e.isUp() {
		return
	}
	lease, ok := a.cfg.Leases.Lookup(e.Owner)
	switch {
	case !ok:
	case lease.Provisional:
		e.State, e.Reason = StateProvisional, reasonProvisional
	case e.State == StateProvisional:
		e.State = StateAttached
		if e.Reason == reasonProvisional {
			e.Reason = ""
		}
	}
}

// Events returns the stored events from seq on, the next seq, and a channel that
// closes when there are more.
func (a *Agent) Events(seq uint64) ([]Event, uint64, <-chan struct{}) { return a.events.since(seq) }

// Record adds an event of another part of the process to the same history.
func (a *Agent) Record(kind, subject, message string) {
	a.events.add(Event{Time: a.now(), Type: kind, Node: a.cfg.NodeName, Subject: subject, Message: message})
}

// Settled returns a channel that closes when every container of the first listing has been
// handled once.
func (a *Agent) Settled() <-chan struct{} { return a.settled }

// Containerd reports whether containerd answers, since when, and why not.
func (a *Agent) Containerd() (connected bool, since time.Time, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.link.connected, a.link.since, a.link.err
}

// Knows reports whether o is a present owner for its container, by containerd's last
// answer, or an attachment without one. A stopped Docker container counts while its lease is retained.
func (a *Agent) Knows(o ipam.Owner) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.containers[subjectOf(o)]
	if c != nil && c.retains(o) {
		return true
	}
	return c != nil && c.isCurrent(o) && (c.isAttachment() || !c.shared.created.IsZero())
}

// Idle returns when no worker handles the container and none is about to.
func (a *Agent) Idle(ctx context.Context, key events.Key) error {
	poll := time.Tick(5 * time.Millisecond)
	for a.queue.busy(subject{Key: key}) {
		if !chans.Wait(ctx, poll) {
			return ctx.Err()
		}
	}
	return nil
}

// Repair has a worker handle a container now, as if everything about it were new.
// It reports false for an unknown container.
func (a *Agent) Repair(key events.Key) bool {
	s := subject{Key: key}
	a.mu.Lock()
	known := a.containers[s] != nil
	if known {
		a.hintLocked(s).repair = true
	}
	a.mu.Unlock()
	if known {
		a.queue.add(s)
	}
	return known
}
