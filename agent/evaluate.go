package agent

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
)

// evaluate returns the container's requested configuration, and one membership for each requested network.
func (in *inspector) evaluate(c *events.Container) (*evaluation, []membership) {
	first := !in.c.known || !in.c.shared.created.Equal(c.Created)
	if first {
		in.reset(c)
	}
	if c.ImageKnown && !in.c.initial.imageKnown {
		in.c.initial.imageKnown, in.c.initial.imageLabels = true, maps.Clone(c.ImageLabels)
	}
	if in.c.initial.imageKnown {
		c.ImageKnown, c.ImageLabels = true, in.c.initial.imageLabels
	}
	in.c.requested = in.requestsFor(c)
	trust := labels.Trust{Prior: in.c.initial.prior, Copies: in.c.initial.copies}
	for _, link := range in.c.dockerLinks {
		trust.Added = append(trust.Added, link.Network)
	}
	config, err := in.c.requested.parse(c, trust, in.agent.cfg.Networks.Names())
	list := in.agent.memberships(c.Namespace, config, in.c.requested)
	if useDockerLinks(list, in.c.dockerLinks, c); len(list) == 0 {
		config = nil
	}
	cniUnknown := first && config != nil && !c.CNI
	if cniUnknown && in.agent.cfg.ClientCNI != nil {
		in.c.initial.cni = in.agent.cfg.ClientCNI(in.c.Key)
	}
	c.CNI = c.CNI || in.c.initial.cni
	in.c.misspelt = nil
	if config == nil && err == nil && len(in.c.requested) == 0 {
		in.c.misspelt = labels.Misspelt(c, trust)
	}
	in.c.nsByPath = c.NetNS == events.NetNSPath
	for i := range list {
		list[i].refused = cmp.Or(list[i].refused, unattachable(c))
	}
	invalid, _ := asRejection(err)
	return &evaluation{config: config, refused: cmp.Or(invalid, fatalRefusal(list), in.c.misspelt), invalid: invalid}, list
}

// unattachable returns a rejection if the container's network mode or runtime rules out every Stellar network.
func unattachable(c *events.Container) *labels.RejectError {
	switch {
	case c.NetNS == events.NetNSHost:
		return labels.Reject("host-network", "host network: the container shares the host's namespace")
	case strings.HasPrefix(c.Runtime, "io.containerd.runsc"), strings.HasPrefix(c.Runtime, "io.containerd.kata"):
		return labels.Reject("runtime", "runtime: %s does not use the kernel's network namespaces", labels.Printable(c.Runtime))
	}
	return nil
}

// requestsFor returns the container's attach requests. It deletes requests that were made for an earlier container with
// the same ID.
func (in *inspector) requestsFor(c *events.Container) (list requestList) {
	for _, r := range in.agent.requests.of(in.c.subject) {
		if r.isFor(c.Created.UnixNano()) {
			list = append(list, r)
		} else if r.Created < c.Created.UnixNano() {
			if err := in.agent.requests.dropOne(r); err != nil {
				in.agent.log.Warn("cannot delete the attach request of a removed container", "container", in.c.Key, "err", err)
			}
		}
	}
	return list.sorted()
}

// reset initializes the state of a container that this agent has not seen before. It draws two conclusions from any
// lease that the container already has. First, the container's labels can be trusted, because an earlier agent has
// checked them against the image. Second, the interface name in the lease shows whether the container also has a
// network outside Stellar.
func (in *inspector) reset(c *events.Container) {
	in.c.initial = initialState{copies: labels.Copies(c)}
	in.c.ownNetwork, in.c.foreignIfnames, in.c.mounted = false, nil, mountKey{}
	for _, r := range in.c.shared.records {
		o := r.owner
		if o.Created != c.Created.UnixNano() {
			continue
		}
		lease, leased := in.agent.cfg.Leases.Lookup(o)
		neededNoLabel := r.onDockerBridge() || in.c.connection(lease.Network).Connected
		if leased && !neededNoLabel {
			in.c.initial.prior = true
		}
		userChoseIfname := c.Labels[labels.Ifname] == o.Interface || c.Annotations[labels.Ifname] == o.Interface
		if numbered(o.Interface, secondaryPrefix) && !userChoseIfname {
			in.c.ownNetwork = true
		}
	}
}

// update brings the container's records up to date with c.
func (in *inspector) update(c *events.Container, seen time.Time) {
	found, list := in.evaluate(c)
	in.notePID(c, seen)
	in.c.hostname, in.c.choice = c.Hostname, chosen(c)
	in.c.choice.Stray = in.placeService(c, list)
	in.c.identity = labels.Identity(c, labels.Trust{Prior: in.c.initial.prior})
	in.c.restart.inspected(c)
	in.remember(c, found)
	in.c.known = true
	// If Stellar itself is the container's CNI network, its interface is not secondary.
	in.c.secondary = (c.CNI || in.c.ownNetwork) && !in.c.byCNI()
	in.assigner.assign(c, list, found.invalid)
	in.assigner.assignRoles()
}

// notePID records the task's PID together with a time at which the task certainly had that PID. The agent uses this
// time to detect PID reuse.
//
// The time comes from the task's create event, or else from containerd's first report of the PID. Later inspections do
// not advance the time, because containerd may still report a task that has exited. After an exit event, the same PID
// counts as a new task. If the task's status is unknown, the recorded values stay.
func (in *inspector) notePID(c *events.Container, seen time.Time) {
	pid, same := livePID(c.Task), in.c.shared.created.Equal(c.Created)
	if same && stateOf(c.Task) == taskUnknown && in.hint.exited != in.c.pid {
		return
	}
	exitedSinceSeen := pid == in.hint.exited && in.hint.exit.After(in.c.pidSeen)
	first := pid != in.c.pid || !same || exitedSinceSeen
	if first {
		in.c.pid, in.c.pidSeen = pid, seen
	}
	if pid == 0 || pid != in.hint.pid || in.hint.created.Before(c.Created) {
		return
	}
	if first || in.hint.created.After(in.c.pidSeen) {
		in.c.pidSeen = in.hint.created
	}
}

// byCNI reports whether any of the container's networks was requested through CNI.
func (c *container) byCNI() bool {
	return slices.ContainsFunc(c.requested, func(r Request) bool { return r.Source == SourceCNI })
}

// initialState holds the decisions that the agent makes only once for each container, so that removing or replacing the
// image later has no effect.
type initialState struct {
	prior       bool            // an earlier agent trusted the labels
	cni         bool            // the container also has a CNI network
	copies      map[string]bool // annotations that repeated a label at the first inspection
	imageKnown  bool
	imageLabels map[string]string // the image's labels when they were first read; valid if imageKnown
}

// remember stores containerd's latest answer about the container.
func (in *inspector) remember(c *events.Container, found *evaluation) {
	in.agent.mu.Lock()
	defer in.agent.mu.Unlock()
	in.c.shared.created, in.c.shared.networkOf = c.Created, in.c.choice.networkOf
	in.c.shared.labels = maps.Clone(c.Labels)
	in.c.shared.name = labels.Name(c, labels.Trust{Prior: in.c.initial.prior})
	if pid := livePID(c.Task); pid != in.c.shared.taskPID && pid != 0 && in.c.shared.name != "" {
		in.agent.addSidecarsOf(in.c)
	}
	in.c.shared.taskPID, in.c.shared.docker = livePID(c.Task), c.Docker
	in.c.shared.byAgent = in.c.choice.networkOf != "" && in.c.restart.policy.Active
	in.c.shared.hasPolicy, in.c.shared.gone = c.Labels[labels.SidecarRestart] != "", false
	in.c.shared.evaluated = found
}

// evaluation is a container's requested configuration at the last inspection.
type evaluation struct {
	config  *labels.Wish        // the configuration for all the container's networks
	refused *labels.RejectError // why the container cannot start with that configuration
	invalid *labels.RejectError // why the whole container is rejected
}
