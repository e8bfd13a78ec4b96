package agent

import (
	"context"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/failpoint"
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

// container is what the agent knows of one subject. The first half belongs to the worker that
// handles it (the queue allows one at a time). The agent's lock guards the second half, which
// only that worker changes.
type container struct {
	subject

	known          bool                // a look has succeeded since the agent started
	misspelt       *labels.RejectError // why a container asks for nothing that seems to mean to; nil: it does not
	requested      requestList         // what is asked for by other means than labels
	noNetSince     time.Time           // since when a strict container's task has run without its network
	verdict        verdict
	path           bool            // the spec names the namespace by a path
	secondary      bool            // the container has, or will have, another network than ours
	ownNetwork     bool            // its namespace turned out to have another network
	pidSeen        time.Time       // when the task was first known to have its pid
	absent         time.Time       // when the container was first seen to be gone
	deleted        bool            // its delete event was seen since it was last seen present
	lookingAgain   bool            // the last pass ended in errLookAgain
	hostname       string          // the spec's
	choice         choice          // about resolv.conf and hosts
	named          named           // the process that has its resolv.conf and hosts
	foreignIfnames map[string]bool // interface names that turned out to be in use in its namespace

	records    []*record     // the current ones in the order of their networks, then the former ones
	more       int           // how many current records follow the first
	files      *mountedFiles // what named was given; nil: nothing
	withdrawn  withdrawal    // what was taken from its files with its last endpoint
	resolvConf ResolvConf
	ended      uint64        // the last pass that has ended
	changed    chan struct{} // closed when a pass ends; nil: nobody waits
	created    time.Time
	labels     map[string]string
	networkOf  string // choice.networkOf, for other containers' passes
	name       string // what nerdctl or Docker calls the container
	polled     bool   // its names can change without an event: look again at each listing
	taskPID    int
	judged     *judged       // nil: not looked at yet
	repairs    *rate.Limiter // of link repairs; nil before the first
}

// record is the lease and the endpoint of one owner, that is of one interface of a container.
// A former owner is an earlier container with the same id, or the same one under another
// interface name or in a network that it has left. Its record goes when neither lease nor endpoint
// is left. The first three fields and the last four are changed under the agent's lock.
type record struct {
	owner   ipam.Owner // zero: containerd has not told yet
	network string     // that it is for; "": not known
	asked   *Request   // for this network, by other means than labels; nil: not

	wanted    ipam.Owner // by what the container asks for; the present one may have a task still
	role      role
	dropped   bool                // a former record: its container has left the network
	wish      *labels.Wish        // for this network; nil: none is asked for
	refused   *labels.RejectError // why what is asked for cannot be
	endpoint  *netsetup.Endpoint  // what the kernel has for owner
	wrong     bool                // a former owner's endpoint is in a namespace that was never its own
	nsid      netsetup.NSID       // where endpoint is, zero when not known yet
	proc      Process             // the attached process; its namespace descriptor is closed
	guest     Process             // likewise the process that shares another container's endpoint
	host      *netsetup.Endpoint  // the other container's endpoint in the task's namespace
	shared    bool                // its task's namespace has another container's endpoint
	routed    bool                // endpoint has the container's default route
	grade     Grade
	phases    []Phase // of the last attach
	warning   string  // shown as the reason of an endpoint that is up
	published published
	// unavailable: the last attempt got no lease in the network, or its attach was rejected.
	unavailable bool
	// The endpoint has the routes for this role and this Agent.networkVersion.
	routesFor     role
	routesVersion uint64

	unsettled bool       // it is not as it should be: look again at each listing
	guestOf   ipam.Owner // owner of the other endpoint in the task's namespace
	heals     bool       // rejected for want of an address that may become free
	shown     Endpoint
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
		c = &container{subject: s, records: []*record{{owner: s.owner(a.cfg.Node)}}}
		a.containers[s] = c
	}
	return c
}

// current returns the records of the container's networks, at least one until it is forgotten.
func (c *container) current() []*record { return c.records[:min(1+c.more, len(c.records))] }

// former returns the records of former owners.
func (c *container) former() []*record { return c.records[len(c.current()):] }

// isCurrent reports whether o has a current record.
func (c *container) isCurrent(o ipam.Owner) bool {
	return slices.ContainsFunc(c.current(), func(r *record) bool { return r.owner == o })
}

// anyCurrent returns a condition on containers that holds if match does for a current record.
func anyCurrent(match func(*record) bool) func(*container) bool {
	return func(c *container) bool { return slices.ContainsFunc(c.current(), match) }
}

// forget drops the record, and with the last one the container and its request. Otherwise the
// first of the former owners takes the place of the last current one.
func (j *job) forget() error {
	if len(j.records) == 1 {
		if r, ok := j.requests.get(j.subject); ok && j.isAttachment() && !r.Down {
			return errLookAgain // its client has asked anew meanwhile
		}
		// Before anybody hears that the container is gone, and asks for it anew.
		failpoint.Hit(failpoint.AgentForget)
		if err := j.requests.drop(j.subject); err != nil {
			return err
		}
	}
	j.closeProc()
	j.mu.Lock()
	defer j.mu.Unlock()
	present := slices.Contains(j.current(), j.record)
	j.records = slices.DeleteFunc(slices.Clone(j.records), func(r *record) bool { return r == j.record })
	if !present {
		return nil
	}
	j.wish, j.refused = nil, nil
	if j.more > 0 {
		j.more--
		return nil
	}
	j.container.endPass(j.ended)
	if len(j.records) == 0 {
		delete(j.containers, j.subject)
		return nil
	}
	*j.container = container{subject: j.subject, records: j.records, absent: j.absent, deleted: j.deleted}
	return nil
}

// endPass records that a pass has ended and wakes those who wait for it. The caller holds
// the agent's lock.
func (c *container) endPass(pass uint64) {
	c.ended = pass
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// remember stores containerd's latest answer about the container.
func (j *job) remember(c *events.Container, found *judged) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.created, j.networkOf = c.Created, j.choice.networkOf
	j.labels = maps.Clone(c.Labels)
	j.name = labels.Name(c, labels.Trust{Prior: j.verdict.prior})
	j.taskPID = livePID(c.Task)
	j.judged, j.polled = found, c.Docker != nil && found.wish != nil
}

// judged is what a container's labels and requests asked for at the last look.
type judged struct {
	wish    *labels.Wish        // for all its networks
	refused *labels.RejectError // why it cannot start as it asks
	invalid *labels.RejectError // why it is rejected as a whole
}

// show publishes the record's endpoint as users see it.
func (j *job) show(e Endpoint, unsettled bool) (was Endpoint) {
	j.mu.Lock()
	defer j.mu.Unlock()
	was = j.shown
	e.Since = was.Since
	if e.State != was.State || e.Since.IsZero() {
		e.Since = j.now()
	}
	j.shown, j.unsettled, j.heals = e, unsettled, false
	switch {
	case e.State != StateShared:
		j.guestOf = ipam.Owner{}
	case j.host != nil:
		j.guestOf = j.host.Owner
	}
	return was
}

// endpointGone queues the containers that shared the owner's endpoint, which is gone.
func (a *Agent) endpointGone(o ipam.Owner) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(anyCurrent(func(r *record) bool { return r.guestOf == o }))
}

// AddressFreed queues the containers that were rejected for want of an address: one has
// become free.
func (a *Agent) AddressFreed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(anyCurrent(func(r *record) bool { return r.heals }))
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

// enterNS opens the present task's namespace to this container alone until closeNS: of two that
// share it, only one may make an endpoint there. It returns false where another one is at it.
func (j *job) enterNS() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entered = j.ns.ID()
	if s, taken := j.attaching[j.entered]; taken && s != j.subject {
		return false
	}
	j.attaching[j.entered] = j.subject
	return true
}

// closeNS closes the opened namespace, and lets other containers enter it.
func (j *job) closeNS() {
	j.mu.Lock()
	if j.attaching[j.entered] == j.subject {
		delete(j.attaching, j.entered)
	}
	j.mu.Unlock()
	if j.ns != nil {
		j.ns.Close()
		j.ns = nil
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

// watchGuest has the exit of a task that shares another container's endpoint queue its
// container. It takes over the opened process.
func (j *job) watchGuest(ctx context.Context) {
	for _, r := range j.order {
		if r != j.record {
			r.closeGuest()
		}
	}
	switch {
	case j.shown.State != StateShared:
		j.closeGuest()
	case j.ns != nil && (j.guest == nil || j.guest.Exited() || j.guest.PID() != j.ns.PID()):
		j.closeGuest()
		j.guest, j.ns = j.ns, nil
		_ = j.guest.CloseNS() // an open descriptor would keep the namespace alive
		j.onExit(ctx, j.guest, func() { j.queue.add(j.subject) })
	}
}

// closeAll closes all descriptors when the agent ends.
func (a *Agent) closeAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.containers {
		for _, r := range c.records {
			r.closeProc()
		}
	}
}
