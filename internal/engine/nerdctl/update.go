package nerdctl

import "slices"

// action is the operation that an update step performs.
type action string

const (
	actionRemove   action = "remove"
	actionStop     action = "stop"   // stop before recreating; undone if the recreation fails
	actionCreate   action = "create" // create the missing replicas
	actionRecreate action = "recreate"
	actionRetire   action = "retire" // remove once the replacements are attached
	actionRestart  action = "restart"
	actionStart    action = "start"
)

// step is one part of a service's update.
type step struct {
	action     action
	containers []Container // the containers to act on, or to replace for actionCreate and actionRecreate
	// inherited holds the anonymous volumes to pass on to the new container, keyed by mount point.
	inherited    map[string]string
	losesVolumes bool // Anonymous volumes will be lost, because only a single replica can inherit them.
}

// updateOptions controls how planUpdate treats a service.
type updateOptions struct {
	names        []string  // the container names of the desired replicas
	owner        Container // the container whose network the service shares, if any
	keep         bool      // do not recreate for a changed configuration or image
	force        bool      // recreate even without a change
	restart      bool      // a dependency with `restart: true` has been replaced
	createOnly   bool
	renewVolumes bool
}

// planUpdate returns the steps that bring a service up to date. The parameter have lists all of the project's containers.
// planUpdate has no side effects.
func planUpdate(want Creation, have []Container, o updateOptions) (steps []step) {
	existing := replicasOf(have, want.Service)
	current := where(existing, func(k Container) bool { return slices.Contains(o.names, k.Name) })
	surplus := where(existing, func(k Container) bool { return !slices.Contains(o.names, k.Name) })
	recreate := slices.ContainsFunc(current, func(k Container) bool {
		if ownerChanged := o.owner.ID != "" && !k.Joins(o.owner); ownerChanged {
			return true
		}
		needsUpdate := o.force || k.Outdated(want.Hash, want.Image)
		return needsUpdate && !o.keep
	})
	if !recreate && len(current) == len(o.names) {
		steps = addStep(steps, actionRemove, surplus)
		if o.createOnly {
			return steps
		}
		return append(steps, planStart(current, o)...)
	}
	create, leaving := step{action: actionCreate}, surplus
	if recreate {
		create.action, leaving = actionRecreate, existing
	}
	create.containers = leaving
	switch {
	case o.renewVolumes:
	case len(existing) == 1 && len(o.names) == 1:
		create.inherited = existing[0].AnonymousVolumes()
	case recreate:
		create.losesVolumes = len(existing[0].AnonymousVolumes()) > 0
	}
	return addStep(append(planStop(leaving, have), create), actionRetire, surplus)
}

// planStop returns the steps that stop the containers, sidecars first. A running sidecar would keep the network namespace
// alive, along with the addresses and ports that the replacement needs.
func planStop(containers, have []Container) (steps []step) {
	for _, k := range containers {
		steps = append(steps, planStop(where(have, func(other Container) bool { return other.Joins(k) }), have)...)
	}
	return addStep(steps, actionStop, where(containers, Container.HasProcess))
}

// planStart returns the steps that start a service's stopped containers. A running container is restarted if o.restart is
// set, or if it is a sidecar that is still in its owner's old network namespace.
func planStart(containers []Container, o updateOptions) []step {
	steps := addStep(nil, actionRestart, where(containers, func(k Container) bool {
		inOldNamespace := o.owner.HasProcess() && k.netNS != o.owner.netNS
		return k.HasProcess() && (o.restart || inOldNamespace)
	}))
	return addStep(steps, actionStart, where(containers, func(k Container) bool { return !k.HasProcess() }))
}

// addStep appends a step for the given containers, unless the list is empty.
func addStep(steps []step, a action, containers []Container) []step {
	if len(containers) == 0 {
		return steps
	}
	return append(steps, step{action: a, containers: containers})
}
