package agent

import (
	"maps"
	"strings"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/ipam"
)

// judge finds out what the container asks for.
func (j *job) judge(c *events.Container) {
	first := !j.known || !j.created.Equal(c.Created)
	if first {
		j.reset(c)
	}
	if c.ImageKnown && !j.verdict.imageKnown {
		j.verdict.imageKnown, j.verdict.imageLabels = true, maps.Clone(c.ImageLabels)
	}
	if j.verdict.imageKnown {
		c.ImageKnown, c.ImageLabels = true, j.verdict.imageLabels
	}
	j.asked = j.requestFor(c)
	trust := labels.Trust{Prior: j.verdict.prior, Copies: j.verdict.copies}
	if j.asked != nil && !j.asked.off() {
		trust.Asked, trust.AskedNetwork = j.asked.Source, j.asked.Realm
	}
	wish, err := j.parse(c, trust)
	if wish != nil && trust.Asked != "" {
		asked, _ := j.asked.wish() // was valid when it was made
		if refused := wish.Add(asked); refused != nil {
			refused.Strict = wish.Strict
			wish, err = nil, refused
		}
	}
	if j.asked.off() {
		wish, err = nil, nil
	}
	j.wish, j.refused, j.misspelt = wish, nil, nil
	if first && wish != nil && !c.CNI && j.cfg.ClientCNI != nil {
		j.verdict.cni = j.cfg.ClientCNI(j.Key)
	}
	c.CNI = c.CNI || j.verdict.cni
	if wish == nil && err == nil && j.asked == nil {
		j.misspelt = labels.Misspelt(c, trust)
	}
	j.path = c.NetNS == events.NetNSPath
	if refused, ok := asRejection(err); ok {
		j.refused = refused
		return
	}
	switch {
	case wish == nil:
	case c.NetNS == events.NetNSHost:
		j.refused = labels.Reject("host-network", "host network: the container shares the host's namespace")
	case strings.HasPrefix(c.Runtime, "io.containerd.runsc"), strings.HasPrefix(c.Runtime, "io.containerd.kata"):
		j.refused = labels.Reject("runtime", "runtime: %s does not use the kernel's network namespaces", labels.Printable(c.Runtime))
	}
}

// requestFor returns the container's request, if there is one. One of a former container with
// this id is void.
func (j *job) requestFor(c *events.Container) *Request {
	r, ok := j.requests.get(j.subject)
	if !ok {
		return nil
	}
	if r.Created == c.Created.UnixNano() {
		return &r
	}
	if r.Created < c.Created.UnixNano() {
		if err := j.requests.drop(j.subject); err != nil {
			j.log.Warn("request of a former container could not be dropped", "container", j.Key, "err", err)
		}
	}
	return nil
}

// reset starts the verdict on a container that this agent has not seen before. A lease that
// an earlier agent gave it proves two things: its labels were trusted when its image could
// be read, and the lease's interface shows whether it has another network.
func (j *job) reset(c *events.Container) {
	j.verdict = verdict{copies: labels.Copies(c)}
	j.ownNetwork = false
	for _, r := range j.records {
		o := r.owner
		if o.Created != c.Created.UnixNano() {
			continue
		}
		if _, leased := j.cfg.Leases.Lookup(o); leased {
			j.verdict.prior = true
		}
		j.ownNetwork = j.ownNetwork || o.Interface == secondaryIfname && c.Labels[labels.Ifname] == "" && c.Annotations[labels.Ifname] == ""
	}
}

// learn brings the container's records up to date with c.
func (j *job) learn(c *events.Container, seen time.Time) {
	j.notePID(livePID(c.Task), c, seen)
	j.hostname, j.choice = c.Hostname, chosen(c)
	j.remember(c)
	j.known = true
	// A CNI network that is ours is not another network.
	j.secondary = (c.CNI || j.ownNetwork) && !j.byCNI()
	j.wanted = j.wantedOwner()
	if owner := j.ownerOf(c); owner != j.owner {
		// The process that has the endpoint can be another container's than the
		// owner's only if an event was taken for the owner's.
		wrong := j.alive() && j.proc.PID() == livePID(c.Task) && j.owner.Created != owner.Created
		j.changeOwner(owner, wrong || j.wantsOtherIfname())
	}
}

// notePID records since when the task is known to have its pid: since containerd first
// reported it, or since the event of its creation, if there was one. A look later than the
// event does not count: the task may have ended unnoticed by containerd, and another process
// may have its pid. A new task can have the pid of the one before, whose exit was reported.
func (j *job) notePID(pid int, c *events.Container, seen time.Time) {
	first := pid != j.taskPID || !j.created.Equal(c.Created) || pid == j.hint.exited && j.hint.exit.After(j.pidSeen)
	if first {
		j.pidSeen = seen
	}
	if pid == 0 || pid != j.hint.pid || j.hint.created.Before(c.Created) {
		return
	}
	if first || j.hint.created.After(j.pidSeen) {
		j.pidSeen = j.hint.created
	}
}

// ownerOf returns the owner under which c has its lease. It stays the same while c asks for
// no network, and as long as a task may be using the endpoint.
func (j *job) ownerOf(c *events.Container) ipam.Owner {
	if j.owner.Created != j.wanted.Created {
		return j.wanted
	}
	misplaced := j.ownNetwork && j.owner.Interface == defaultIfname || j.wantsOtherIfname()
	if j.wish == nil || j.endpoint != nil && !misplaced && (j.path || !j.taskOver(c)) {
		return j.owner
	}
	return j.wanted
}

// wantedOwner returns the owner by what the container asks for now.
func (j *job) wantedOwner() ipam.Owner {
	return ipam.Owner{Kind: ipam.OwnerContainer, Namespace: j.Namespace, ID: j.ID, Created: j.created.UnixNano(), Interface: j.wantedIfname()}
}

// byCNI reports whether a CNI client has asked for the container's network.
func (j *job) byCNI() bool { return j.asked != nil && j.asked.Source == SourceCNI }

// wantsOtherIfname reports whether a waiting client has asked for another interface name
// than the owner has. It gets that one now, not with the next task.
func (j *job) wantsOtherIfname() bool {
	return j.asked != nil && !j.asked.Down && j.asked.Ifname != "" && j.asked.Ifname != j.owner.Interface
}

// taskOver reports whether the task that the endpoint was made for has ended for certain.
func (j *job) taskOver(c *events.Container) bool {
	if j.proc == nil {
		return stateOf(c.Task) == taskNone
	}
	pid := livePID(c.Task)
	return j.proc.Exited() || pid != 0 && pid != j.proc.PID()
}

const (
	// defaultIfname is the interface of a container without another network,
	// secondaryIfname that of a container with one.
	defaultIfname   = "eth0"
	secondaryIfname = "stellar0"
)

// wantedIfname returns the interface name that the labels ask for, or the default one.
func (j *job) wantedIfname() string {
	switch {
	case j.wish != nil && j.wish.Ifname != "":
		return j.wish.Ifname
	case j.secondary:
		return secondaryIfname
	}
	return defaultIfname
}

// verdict is what the agent decides once for each container, so that removing or replacing
// its image later changes nothing.
type verdict struct {
	prior       bool            // an earlier agent trusted the labels
	cni         bool            // its client gives it another network
	copies      map[string]bool // annotations that repeated a label at the first look
	imageKnown  bool
	imageLabels map[string]string // at the first look; valid if imageKnown
}
