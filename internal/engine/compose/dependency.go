package compose

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"stellar.io/stellar/api"
)

// remoteDependency is a depends_on entry that refers to a service that does not run on this machine.
type remoteDependency struct {
	Dependency
	dependent string
}

// remoteDependencies looks through the depends_on entries of the given services, and returns the entries whose target
// does not run on this machine. The local engine cannot wait for these targets.
func (s *LocalServices) remoteDependencies(services []string) (list []remoteDependency) {
	notHere := without(s.whole.Services(nil, false), union(services, s.inFile(s.Here())))
	for _, name := range filter(services, s.whole.Has) {
		for _, dep := range s.whole.Dependencies(name, notHere) {
			dep.Required = s.isRequired(name, dep)
			isMissed := dep.Required && !s.has(dep.Service)
			if isMissed || s.machinesOf(dep.Service) != "" {
				list = append(list, remoteDependency{dep, name})
			}
		}
	}
	return list
}

// outcome says whether a dependency meets its depends_on condition. The values are ordered from best to worst, and a
// service with several replicas gets the worst outcome among them.
type outcome int

const (
	met outcome = iota
	uncertain
	pending
	failed
)

// These grace periods limit how long `up` waits for a dependency that may be stuck.
const (
	creationGrace = 10 * time.Second // for a container that does not exist
	startGrace    = 30 * time.Second // for a container that has not started, or is restarting
)

// assessment says whether a dependency meets its depends_on condition, and why.
type assessment struct {
	outcome  outcome
	grace    time.Duration // how long to treat the dependency as pending before outcome applies
	instance api.ServiceInstance
	state    string // the text that follows the service's name in a message, such as "is unhealthy"
}

func (a assessment) String() string {
	if a.instance.Node == "" {
		return a.instance.Service + " " + a.state
	}
	return a.instance.Service + " on " + a.instance.Node + " " + a.state
}

// assess checks whether a dependency on another machine meets its depends_on condition. instances holds the container
// states that the machines have reported. If the dependency has several replicas, the worst result wins.
func (s *LocalServices) assess(dep Dependency, instances []api.ServiceInstance) assessment {
	var all []assessment
	for _, i := range instances {
		onPeer := slices.ContainsFunc(s.project.Peers(), func(p api.Placement) bool { return p.Node == i.Node })
		if i.Service != dep.Service || !onPeer || i.Copy != "" {
			continue
		}
		a := assessInstance(i, dep.Condition)
		a.instance = i
		if i.State == api.ServiceCreated || i.State == api.ServiceAbsent {
			a = s.blockerOf(a, instances)
		}
		all = append(all, a)
	}
	if len(all) > 0 {
		return slices.MaxFunc(all, func(a, b assessment) int { return cmp.Compare(a.outcome, b.outcome) })
	}
	a := assessment{outcome: uncertain, instance: api.ServiceInstance{Service: dep.Service, Node: s.machinesOf(dep.Service)}, state: "is in an unknown state"}
	if a.instance.Node == "" && !s.peersUnknown() {
		a.state = "is on no machine yet"
	}
	return a
}

// blockerOf explains why a service has not started. It looks for a required dependency that is pending or has failed,
// and returns that dependency's assessment. If there is no such dependency, it returns its first argument.
func (s *LocalServices) blockerOf(unstarted assessment, instances []api.ServiceInstance) assessment {
	service := unstarted.instance.Service
	// Omit this service's instances, so that a dependency cycle cannot cause endless recursion.
	others := filter(instances, func(i api.ServiceInstance) bool { return i.Service != service })
	for _, dep := range s.whole.Dependencies(service, s.whole.Services(nil, false)) {
		if a := s.assess(dep, others); a.outcome >= pending && s.isRequired(service, dep) {
			return a
		}
	}
	return unstarted
}

func assessInstance(i api.ServiceInstance, condition string) assessment {
	onlyStart := condition != Healthy && condition != Completed
	switch i.State {
	case api.ServiceRunning:
		return assessRunning(i.Health, condition)
	case api.ServiceCrashed:
		return assessment{outcome: failed, state: fmt.Sprintf("has exited with code %d", i.ExitCode)}
	case api.ServiceCompleted:
		if condition == Healthy {
			return assessment{outcome: failed, state: "has exited with code 0"}
		}
		return assessment{outcome: met}
	case api.ServiceAbsent:
		if onlyStart {
			return assessment{outcome: uncertain, state: "has no container"}
		}
		return assessment{outcome: uncertain, grace: creationGrace, state: "has no container"}
	case api.ServiceCreated:
		if onlyStart {
			return assessment{outcome: uncertain, grace: creationGrace, state: "has not started"}
		}
		return assessment{outcome: failed, grace: startGrace, state: "has not started"}
	case api.ServiceRestarting:
		if onlyStart {
			return assessment{outcome: uncertain, state: "is restarting"}
		}
		return assessment{outcome: failed, grace: startGrace, state: "is restarting"}
	case api.ServiceStopped, api.ServicePaused:
		// After a reboot, nerdctl cannot tell how a job ended. The job then appears as stopped, with an explanation in
		// i.Reason. It may well have succeeded, so treat it as uncertain rather than failed.
		if condition == Completed && i.Reason != "" {
			return assessment{outcome: uncertain, state: "has ended, and " + i.Reason}
		}
		if onlyStart {
			return assessment{outcome: uncertain, state: "is " + string(i.State)}
		}
		// Allow a grace period, because the other machine may be updating the service. An update stops the old
		// container shortly before it starts the new container.
		return assessment{outcome: failed, grace: creationGrace, state: "is " + string(i.State)}
	}
	return assessment{outcome: uncertain, state: "is in an unknown state (" + cmp.Or(i.Reason, "no report") + ")"}
}

func assessRunning(health api.ServiceHealth, condition string) assessment {
	switch {
	case condition == Completed:
		return assessment{outcome: pending, state: "has not completed yet"}
	case condition != Healthy || health == api.HealthHealthy:
		return assessment{outcome: met}
	case health == api.HealthStarting:
		return assessment{outcome: pending, state: "is not healthy yet"}
	case health == api.HealthUnhealthy:
		return assessment{outcome: failed, state: "is unhealthy"}
	}
	return assessment{outcome: uncertain, state: "runs, but its health is unknown"}
}
