package agent

import (
	"hash/crc32"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// subject names what one worker handles at a time: a container of containerd, whichever has
// the id now, or an attachment that a CNI client made for a namespace of no such container.
type subject struct {
	events.Key        // of an attachment: its CNI network and container id
	Ifname     string // of an attachment; "" for a container
}

func subjectOf(o ipam.Owner) subject {
	s := subject{Key: events.Key{Namespace: o.Namespace, ID: o.ID}}
	if o.Kind != ipam.OwnerContainer {
		s.Ifname = o.Interface
	}
	return s
}

// isAttachment reports whether the subject has no container of containerd.
func (s subject) isAttachment() bool { return s.Ifname != "" }

// owner returns the owner of a new attachment on a node. A container's depends on its creation
// time: the zero Owner.
func (s subject) owner(node ipam.NodeID) ipam.Owner {
	if !s.isAttachment() {
		return ipam.Owner{}
	}
	return ipam.Owner{Kind: ipam.OwnerCNI, Namespace: s.Namespace, ID: s.ID, Created: nodeTag(node), Interface: s.Ifname}
}

// nodeTag is Owner.Created of the attachments of a node, 0 without a node. Owners are unique in
// the cluster, CNI container IDs only in one runtime. The tag is short because it is part of
// the interface alias.
func nodeTag(node ipam.NodeID) int64 {
	if node == "" {
		return 0
	}
	return int64(crc32.ChecksumIEEE([]byte(node))) + 1
}

// container is the agent's state for one subject. Its fields belong to the worker that handles the
// subject, except for shared.
type container struct {
	subject
	shared containerShared

	order          []*record           // the current records, as the running pass takes them
	known          bool                // an inspection has succeeded since the agent started
	misspelt       *labels.RejectError // its labels request nothing, but seem meant to; nil: no
	requested      requestList         // requests by other means than labels
	noNetSince     time.Time           // since when a strict container's task has run without its network
	initial        initialState
	nsByPath       bool      // the spec names the namespace by a path
	secondary      bool      // the container has, or will have, another network than ours
	ownNetwork     bool      // its namespace turned out to have another network
	pid            int       // of the task, when its status was last known; 0: none runs
	pidSeen        time.Time // when the task was first known to have that pid
	absent         time.Time // when the container was first seen to be gone
	deleted        bool      // its delete event was seen since it was last seen present
	reinspecting   bool      // the last pass ended in errInspectAgain
	hostname       string    // the spec's, unless the agent has stored it there
	storedHostname string    // the one that the agent has stored in the spec
	newUTS         bool      // the spec gives each task a UTS namespace of its own
	taskHostname   taskHostname
	identity       string // see labels.Identity
	restart        restartState
	start          startState
	dockerLinks    []DockerLink    // its networks that are Stellar's through Docker, without addresses
	choice         choice          // about resolv.conf and hosts
	mounted        mountKey        // of the last mount of resolv.conf and hosts
	foreignIfnames map[string]bool // interface names that turned out to be in use in its namespace
}

// containerShared is the part of a container that other goroutines use, under Agent.mu. Only the
// container's worker writes it, except for changed and repairs, so the worker reads it without the lock.
type containerShared struct {
	records    []*record     // the current ones in the order of their networks, then the former ones
	more       int           // how many current records follow the first
	files      *mountedFiles // nil: it has none of ours
	withdrawn  withdrawal    // what was taken from its files with its last endpoint
	resolvConf ResolvConf
	ended      uint64        // the last pass that has ended
	changed    chan struct{} // closed when a pass ends; nil: nobody waits
	created    time.Time
	inherited  int64 // Owner.Created of the earlier run whose leases a Docker container uses, or 0
	labels     map[string]string
	networkOf  string // choice.networkOf, for other containers' passes
	name       string // what nerdctl or Docker calls the container
	taskPID    int
	paused     bool                   // its task is paused
	restarting bool                   // a goroutine restarts the sidecar; it writes this and restartErr
	restartErr error                  // of the last restart of a sidecar that should run
	byAgent    bool                   // the agent restarts this sidecar
	hasPolicy  bool                   // it would, if the sidecar were not stopped
	gone       bool                   // containerd has no such container; its endpoint lasts while a sidecar is in the namespace
	docker     *dockerstate.Container // nil: it is not Docker's
	evaluated  *evaluation            // nil: not inspected yet
	repairs    *rate.Limiter          // of link repairs; nil before the first
	unplaced   bool                   // its compose service was not recorded for this node at the last inspection

	storesHostname bool // a goroutine writes the host name into the spec; it clears this field
	startedLate    bool // see evaluateStart
}

// record is the lease and the endpoint of one owner, that is of one interface of a container.
// A former owner is an earlier container with the same id, or the same one under another
// interface name or in a network that it has left. Its record goes when neither lease nor endpoint
// is left. The fields belong to the container's worker, except for owner and shared.
type record struct {
	owner  ipam.Owner // immutable; zero: containerd has not answered yet
	shared recordShared

	wanted    ipam.Owner // the owner for the next task; the present one may still have a task
	role      role
	dropped   bool                // a former record: its container has left the network
	config    *labels.Wish        // requested for this network; nil: nothing
	refused   *labels.RejectError // why the request cannot be met
	endpoint  *netsetup.Endpoint  // what the kernel has for owner
	misplaced bool                // a former owner's endpoint is in a namespace that was never its own
	nsid      netsetup.NSID       // where endpoint is, zero when not known yet
	proc      Process             // the attached process; its namespace descriptor is closed
	guest     Process             // likewise the process that shares another container's endpoint
	host      *netsetup.Endpoint  // the other container's endpoint in the task's namespace
	sharesNS  bool                // its task's namespace has another container's endpoint
	routed    bool                // endpoint has the container's default route
	grade     Grade
	phases    []Phase // of the last attach
	warning   string  // shown as the reason of an endpoint that is up
	published published
	// unavailable: the last attempt got no lease in the network, or its attach was rejected.
	unavailable bool
	ran         bool // this agent has seen a task of the container
	yields      bool // it has no lease until its next task; see reclaim.go
	// The endpoint has the routes for this role and this Agent.networkVersion.
	routesFor     role
	routesVersion uint64
}

// recordShared is the part of a record that other goroutines read, under Agent.mu. Only the
// container's worker writes it.
type recordShared struct {
	network         string     // "": not known
	request         *Request   // for this network, by other means than labels; nil: none
	unsettled       bool       // inspect the container at each listing
	guestOf         ipam.Owner // owner of the other endpoint in the task's namespace
	waitsForAddress bool       // rejected for want of an address or port that may become free
	finished        time.Time  // since when its container is finished, as reclaim.go defines it; zero: it is not
	retained        bool       // the lease waits for the next run of a stopped Docker container
	shown           Endpoint
	// refused and refusedPorts are record.refused and published.refused at the time of shown.
	refused, refusedPorts *labels.RejectError
}

// container returns what is known of s, making an entry for one not known yet.
func (a *Agent) container(s subject) *container {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.containerLocked(s)
}

func (a *Agent) containerLocked(s subject) *container {
	c := a.containers[s]
	if c == nil {
		c = &container{subject: s, shared: containerShared{records: []*record{{owner: s.owner(a.cfg.Node)}}}}
		a.containers[s] = c
	}
	return c
}

// current returns the records of the container's networks, at least one until it is forgotten.
func (c *container) current() []*record {
	return c.shared.records[:min(1+c.shared.more, len(c.shared.records))]
}

// former returns the records of former owners.
func (c *container) former() []*record { return c.shared.records[len(c.current()):] }

// isCurrent reports whether o has a current record.
func (c *container) isCurrent(o ipam.Owner) bool {
	return slices.ContainsFunc(c.current(), func(r *record) bool { return r.owner == o })
}

// anyCurrent returns a condition on containers that holds if match does for a current record.
func anyCurrent(match func(*record) bool) func(*container) bool {
	return func(c *container) bool { return slices.ContainsFunc(c.current(), match) }
}

// endPass records that a pass has ended and wakes those who wait for it. The caller holds
// the agent's lock.
func (c *container) endPass(pass uint64) {
	c.shared.ended = pass
	if c.shared.changed != nil {
		close(c.shared.changed)
		c.shared.changed = nil
	}
}

// endpointGone queues the containers that shared the owner's endpoint, which is gone.
func (a *Agent) endpointGone(o ipam.Owner) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(anyCurrent(func(r *record) bool { return r.shared.guestOf == o }))
}

// AddressFreed queues the containers that were rejected for want of an address: one has
// become free.
func (a *Agent) AddressFreed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(anyCurrent(func(r *record) bool { return r.shared.waitsForAddress }))
}

// addEach queues the containers that are due. The caller holds the agent's lock.
func (a *Agent) addEach(due func(*container) bool) {
	var list []subject
	for s, c := range a.containers {
		if due(c) {
			list = append(list, s)
		}
	}
	for _, s := range inOrder(slices.Values(list)) {
		a.queue.add(s)
	}
}

// alive reports whether the attached process is known to run.
func (r *record) alive() bool { return r.proc != nil && !r.proc.Exited() }

// watches reports whether pid is the attached process and runs: its exit queues the container.
func (r *record) watches(pid int) bool { return r.alive() && r.proc.PID() == pid }

func (r *record) closeProc() {
	if r.proc != nil {
		r.proc.Close()
		r.proc = nil
	}
	r.closeGuest()
}

func (r *record) closeGuest() {
	if r.guest != nil {
		_ = r.guest.Close()
		r.guest = nil
	}
}

// closeAll closes all descriptors when the agent ends.
func (a *Agent) closeAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.containers {
		for _, r := range c.shared.records {
			r.closeProc()
		}
	}
}

// isWanted reports whether a former record is the one that a current record takes over with the
// next task.
func (c *container) isWanted(former *record) bool {
	return !former.dropped && slices.ContainsFunc(c.order, func(r *record) bool { return r.wanted == former.owner })
}

// isOwn reports whether a record is of the container that has the id now.
func (c *container) isOwn(r *record) bool { return r.owner.Created == c.ownerCreated() }

func (c *container) ownerFor(ifname string) ipam.Owner {
	return ipam.Owner{Kind: ipam.OwnerContainer, Namespace: c.Namespace, ID: c.ID, Created: c.ownerCreated(), Interface: ifname}
}

// replaceable reports whether a former record is r's interface under another name.
func (r *record) replaceable(former *record) bool {
	return former.owner.Created == r.owner.Created && !former.dropped && (former.shared.network == r.shared.network || former.shared.network == "")
}

// renamed reports whether the labels ask for another interface than the owner has.
func (c *container) renamed(rec *record) bool {
	return rec.config != nil && !c.isAttachment() && rec.wanted != rec.owner
}

// attachable reports whether the record should have an endpoint while a task runs.
func (r *record) attachable() bool { return r.config != nil && r.refused == nil && !r.down() }

// moved reports whether another address, or one of another network, is asked for than the lease has.
func (a *Agent) moved(rec *record) bool {
	lease, ok := a.cfg.Leases.Lookup(rec.owner)
	if !ok || rec.config == nil {
		return false
	}
	return rec.config.IP.IsValid() && rec.config.IP != lease.Addr || lease.Network != "" && rec.config.Network != lease.Network
}

// source says where the network was requested; "": it was not.
func (r *record) source() string {
	if r.config == nil {
		return ""
	}
	return r.config.Source
}

// hasDockerResolver reports whether 127.0.0.11 answers through the record's endpoint: in a compose
// service, unless Docker itself answers there.
func (c *container) hasDockerResolver(r *record) bool {
	return r.role.primary && r.config != nil && r.config.Project != "" && c.choice.Docker == nil
}
