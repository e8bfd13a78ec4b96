package nerdctl

import "slices"

// action is what a step does.
type action string

const (
	actionRemove   action = "remove"
	actionStop     action = "stop"   // for a recreation; if that fails, the containers are started again
	actionCreate   action = "create" // the missing replicas
	actionRecreate action = "recreate"
	actionRetire   action = "retire" // remove, once the successors have their networks
	actionRestart  action = "restart"
	actionStart    action = "start"
)

// step is one part of a service's update.
type step struct {
	action     action
	containers []Container // for actionCreate and actionRecreate, those that the new ones replace
	// inherited are the anonymous volumes that the new container gets, by mount point.
	inherited    map[string]string
	losesVolumes bool // the old containers have anonymous volumes, which several replicas cannot inherit
}

// updateOptions is what decides an update, besides the service and the containers.
type updateOptions struct {
	names        []string  // of the replicas that the service is to have
	owner        Container // whose network the service shares; zero for none
	keep         bool      // a changed configuration or image is no reason to recreate
	force        bool      // recreate even without a change
	restart      bool      // a dependency with `restart: true` has been replaced
	createOnly   bool
	renewVolumes bool
}

// planUpdate returns the steps that bring a service up to date. have are all containers of the project. It is pure.
func planUpdate(want Creation, have []Container, o updateOptions) (steps []step) {
	existing := replicasOf(have, want.Service)
	current := where(existing, func(k Container) bool { return slices.Contains(o.names, k.Name) })
	surplus := where(existing, func(k Container) bool { return !slices.Contains(o.names, k.Name) })
	recreate := slices.ContainsFunc(current, func(k Container) bool {
		return o.owner.ID != "" && !k.Joins(o.owner) || !o.keep && (o.force || k.Outdated(want.Hash, want.Image))
	})
	if !recreate && len(current) == len(o.names) {
		if steps = addStep(steps, actionRemove, surplus); o.createOnly {
			return steps
		}
		return append(steps, planStart(current, o)...)
	}
	create, leaving := step{action: actionCreate}, surplus
	if recreate {
		create.action, leaving = actionRecreate, existing
	}
	switch create.containers = leaving; {
	case o.renewVolumes:
	case len(existing) == 1 && len(o.names) == 1:
		create.inherited = existing[0].AnonymousVolumes()
	case recreate:
		create.losesVolumes = len(existing[0].AnonymousVolumes()) > 0
	}
	return addStep(append(planStop(leaving, have), create), actionRetire, surplus)
}

// planStop stops containers after those that share their network: while the namespace exists, it
// keeps the addresses and ports that the new container asks for.
func planStop(containers, have []Container) (steps []step) {
	for _, k := range containers {
		steps = append(steps, planStop(where(have, func(other Container) bool { return other.Joins(k) }), have)...)
	}
	return addStep(steps, actionStop, where(containers, Container.HasProcess))
}

// planStart starts a service's containers. It restarts a running one that is left in the namespace of
// its owner's previous task, or that asks for a restart with a replaced dependency.
func planStart(containers []Container, o updateOptions) []step {
	steps := addStep(nil, actionRestart, where(containers, func(k Container) bool {
		return k.HasProcess() && (o.restart || o.owner.HasProcess() && k.netNS != o.owner.netNS)
	}))
	return addStep(steps, actionStart, where(containers, func(k Container) bool { return !k.HasProcess() }))
}

// addStep adds no step for no containers.
func addStep(steps []step, a action, containers []Container) []step {
	if len(containers) == 0 {
		return steps
	}
	return append(steps, step{action: a, containers: containers})
}
