package agent

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// evaluate returns the container's requested configuration, and one membership for each requested network.
func (in *inspector) evaluate(c *events.Container) (*evaluation, []membership) {
	first := !in.c.known || !in.c.shared.created.Equal(c.Created)
	if first {
		in.initContainer(c)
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
	useDockerLinks(list, in.c.dockerLinks, c)
	if len(list) == 0 {
		config = nil
	}
	mayBeOfCtr := c.Docker == nil && c.Labels[nerdctlstate.Networks] == ""
	mayHideCNI := mayBeOfCtr && !c.CNI // ctr 1.x leaves no mark of --cni on the record.
	cniUnknown := first && config != nil && mayHideCNI
	if cniUnknown && in.agent.cfg.ClientCNI != nil {
		in.c.initial.cni = in.agent.cfg.ClientCNI(in.c.Key)
	}
	c.CNI = c.CNI || in.c.initial.cni
	in.c.misspelt = nil
	if config == nil && err == nil && len(in.c.requested) == 0 {
		in.c.misspelt = labels.Misspelt(c, trust)
	}
	in.c.nsByPath = c.NetNS == events.NetNSPath
	wayOut := in.agent.refuseWayOut(c, list)
	for i := range list {
		list[i].refused = cmp.Or(list[i].refused, unattachable(c), wayOut)
	}
	invalid, _ := asRejection(err)
	return &evaluation{config: config, refused: cmp.Or(invalid, fatalRefusal(list), in.c.misspelt), invalid: invalid}, list
}

// unattachable returns a rejection if the container's network mode or runtime rules out every Stellar network.
func unattachable(c *events.Container) *labels.RejectError {
	switch sandbox := sandboxRuntime(c); {
	case c.NetNS == events.NetNSHost:
		return labels.Reject("host-network", "host network: the container shares the host's namespace")
	case sandbox != "":
		return labels.Reject("runtime", "runtime: %s does not use the kernel's network namespaces", labels.Printable(sandbox))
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

// initContainer initializes the agent's state for a container at its first inspection.
//
// The container may still have leases from before the agent restarted. initContainer recovers two facts from them:
//   - The labels can be trusted, because the agent grants a lease only after checking that they do not come from the
//     image. A lease obtained through a Docker network does not count, because it needs no label.
//   - An interface name such as stellar0 means that the container also has a network outside Stellar, because the agent
//     would otherwise have used eth0. A name that the user chose does not count.
func (in *inspector) initContainer(c *events.Container) {
	in.c.initial = initialState{copies: labels.Copies(c)}
	in.c.ownNetwork, in.c.foreignIfnames, in.c.mounted, in.c.taskHostname = false, nil, mountKey{}, taskHostname{}
	for _, r := range in.c.shared.records {
		o := r.owner
		ofThisRun := o.Created == c.Created.UnixNano()
		if !ofThisRun && o.Created != in.c.shared.inherited {
			continue
		}
		lease, leased := in.agent.cfg.Leases.Lookup(o)
		neededNoLabel := r.onDockerBridge() || in.c.connection(lease.Network).Connected
		// An inherited lease proves nothing, because the container's Docker networks may have changed since that run.
		if leased && ofThisRun && !neededNoLabel {
			in.c.initial.prior = true
		}
		userChoseIfname := c.Labels[labels.Ifname] == o.Interface || c.Annotations[labels.Ifname] == o.Interface
		if isSecondaryIfname(o.Interface) && !userChoseIfname {
			in.c.ownNetwork = true
		}
	}
}

// update brings the container's records up to date with c.
func (in *inspector) update(c *events.Container, seen time.Time) {
	found, list := in.evaluate(c)
	in.notePID(c, seen)
	in.notePause(c.Task)
	in.c.hostname, in.c.storedHostname, in.c.newUTS, in.c.choice = c.Hostname, c.StoredHostname, c.NewUTS, chosen(c)
	in.c.choice.Stray = in.hideIfStray(c, list)
	in.c.identity = labels.Identity(c, labels.Trust{Prior: in.c.initial.prior})
	in.c.restart.inspected(c)
	in.remember(c, found)
	in.c.known = true
	// If Stellar itself is the container's CNI network, its interface is not secondary.
	in.c.secondary = (c.CNI || in.c.ownNetwork) && !in.c.byCNI()
	in.assigner.assign(c, list, found.invalid)
	in.assigner.assignRoles()
}

// notePID records the task's PID, and a time at which the task is known to have had it. The agent uses this time to
// detect PID reuse: a process that started later cannot be the task.
//
// The time comes from the task's create event if there is one, or else from the first inspection that saw the PID.
// Later inspections do not advance it, because containerd may still report a task that has exited.
//
// A restarted task can get the same PID again, so an exit event makes notePID record the time afresh. Without such an
// event, nothing changes while the task's status is unknown.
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

// initialState caches facts that the agent determines only once for each container. Most of them serve to distinguish
// the user's labels from labels inherited from the image. They are cached because the image can be removed or replaced
// while the container exists.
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
