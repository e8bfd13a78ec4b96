package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/engine/runline"
	"stellar.io/stellar/internal/project"
)

// reasonNotStarted is the Status.Reason of a container that has no logs, because its program never ran.
const reasonNotStarted = "Docker cannot start it"

// problemOf returns the `stellar check` finding for a service instance, or nil if the instance has no problem. A
// finished job or a container that a user has stopped is not a problem.
func problemOf(s api.ServiceInstance, placements []api.Placement) *api.CheckFinding {
	finding := func(code, predicate, fix string) *api.CheckFinding {
		return &api.CheckFinding{
			Node: s.Node, Code: code, Severity: api.SeverityError, Subject: s.Project + "/" + s.Service,
			Message: fmt.Sprintf("the service %s of project %s %s", s.Service, s.Project, predicate),
			Mend:    hint.Checked("on node " + s.Node + fix),
		}
	}
	logs := ": " + EngineCommand(s, "logs --tail 50")
	switch {
	case s.State == api.ServiceStopped, s.State == api.ServiceCompleted, s.State == api.ServiceCreated:
		return nil
	case s.Copy == api.CopyStray:
		return finding(cause.ServiceStray,
			fmt.Sprintf("has a stray copy on %s (container %s); no name or forwarded port leads to the copy, because the data is on %s", s.Node, s.Name, describeDataNodes(s, placements)),
			fmt.Sprintf(", in the project's folder, remove the copy: stellar compose down %s", runline.Quote(s.Service)))
	case s.State == api.ServiceCrashed && s.Reason == reasonNotStarted:
		return finding(cause.ServiceCrashed, "does not start on "+s.Node, ", this prints the cause: "+EngineCommand(s, "start"))
	case s.State == api.ServiceCrashed:
		return finding(cause.ServiceCrashed, "has crashed on "+s.Node+exitText(s), logs)
	case s.State == api.ServiceRestarting:
		return finding(cause.ServiceRestarting, "keeps restarting on "+s.Node+exitText(s), logs)
	case s.State == api.ServiceRunning && s.Health == api.HealthUnhealthy:
		return finding(cause.ServiceUnhealthy, "is unhealthy on "+s.Node, logs)
	case s.State == api.ServiceRunning && s.PlainEngine && isInSplitProject(s, placements):
		return finding(cause.ComposeOverride, "runs on "+s.Node+" without Stellar's networks, so the project's other machines do not reach it",
			", in the project's folder: stellar compose up -d")
	}
	return nil
}

// isInSplitProject reports whether s belongs to a compose project that is split across nodes. That is the case if
// s.Service is assigned to s.Node, and the project also has services on another node.
func isInSplitProject(s api.ServiceInstance, placements []api.Placement) bool {
	p := project.On(s.Node, s.Project, placements)
	return p.Own.Recorded && p.Has(s.Service) && len(p.Peers()) > 0
}

// describeDataNodes says which nodes hold a service's data, as a phrase such as "node1 and node2". The phrase is used
// in the message about a container that was started on the wrong node.
func describeDataNodes(s api.ServiceInstance, placements []api.Placement) string {
	// The container's node may be a member of the project only through a shared network. But a placement lists only the
	// networks of containers that have DNS names, and a stray container has none. So add its networks here.
	own := project.On(s.Node, s.Project, placements).Own
	own.Networks = slices.Concat(own.Networks, s.Networks)
	return cmp.Or(strings.Join(project.Of(own, placements).HomeOf(s.Service), " and "), "another machine")
}

func exitText(s api.ServiceInstance) string {
	switch {
	case s.ExitCode == 0:
		return ""
	case s.Reason != "":
		return fmt.Sprintf(" (exit code %d, %s)", s.ExitCode, s.Reason)
	}
	return fmt.Sprintf(" (exit code %d)", s.ExitCode)
}

// EngineCommand returns the docker or nerdctl command line that applies verb to the instance's container. The command
// works in any directory.
func EngineCommand(s api.ServiceInstance, verb string) string {
	program := "nerdctl --namespace " + runline.Quote(s.Namespace)
	switch s.Namespace {
	case dockerstate.Namespace:
		program = "docker"
	case "default":
		program = "nerdctl"
	}
	return program + " " + verb + " " + runline.Quote(s.Name)
}
