package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service/netmode"
)

// problemOf returns the `stellar check` finding for a service instance, or nil if the instance has no problem. A
// finished job or a container that a user has stopped is not a problem. The argument all holds the instances of all nodes.
//
// Only a container of compose has a problem of its own. With ctr, a stop looks like a crash.
func problemOf(s api.ServiceInstance, all []api.ServiceInstance, placements []api.Placement) *api.CheckFinding {
	finding := func(code, predicate, fix string) *api.CheckFinding {
		return &api.CheckFinding{
			Node: s.Node, Code: code, Severity: api.SeverityError, Subject: s.Project + "/" + s.Service,
			Message: fmt.Sprintf("the service %s of project %s %s", s.Service, s.Project, predicate),
			Mend:    hint.Checked("on node " + s.Node + fix),
		}
	}
	logs := ": " + engineCommand(s, "logs --tail 50")
	var dataNodes []string
	if s.Copy == api.CopyStray {
		dataNodes = dataNodesOf(s, placements)
	}
	switch {
	case s.Project == "", s.State == api.ServiceStopped, s.State == api.ServiceCompleted, s.State == api.ServiceCreated:
		return nil
	case isAbsentOn(dataNodes, s, all):
		return finding(cause.ServiceStray,
			fmt.Sprintf("is expected on %s, but its only container is a stray copy on %s (container %s); no name or forwarded port leads to that container "+
				"until you finish the move; the data does not move by itself", strings.Join(dataNodes, " and "), s.Node, s.Name),
			finishMove(s, dataNodes))
	case s.Copy == api.CopyStray:
		return finding(cause.ServiceStray,
			fmt.Sprintf("has a stray copy on %s (container %s); no name or forwarded port leads to the copy, because the data is on %s",
				s.Node, s.Name, cmp.Or(strings.Join(dataNodes, " and "), "another machine")),
			fmt.Sprintf(", in the project's folder, remove the copy: stellar compose down %s", shellescape.Quote(s.Service)))
	case s.State == api.ServiceCrashed && s.Reason == directory.ReasonNotStarted:
		return finding(cause.ServiceCrashed, "does not start on "+s.Node, ", this prints the cause: "+engineCommand(s, "start"))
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

// isAbsentOn reports whether each of the nodes is known to have no container of the service of s. It is false for an empty
// list of nodes.
func isAbsentOn(nodes []string, s api.ServiceInstance, all []api.ServiceInstance) bool {
	for _, node := range nodes {
		isAbsent := func(other api.ServiceInstance) bool {
			isSameService := other.Project == s.Project && other.Service == s.Service
			return isSameService && other.Node == node && other.State == api.ServiceAbsent
		}
		if !slices.ContainsFunc(all, isAbsent) {
			return false
		}
	}
	return len(nodes) > 0
}

// finishMove returns the fix that records a service for the node of its stray copy, without the words that name that node.
func finishMove(stray api.ServiceInstance, formerNodes []string) string {
	service := shellescape.Quote(stray.Service)
	fix := fmt.Sprintf(", in the project's folder, after you have stopped the container and copied its volumes from %s: stellar compose up -d %s", strings.Join(formerNodes, " or "), service)
	for _, node := range formerNodes {
		fix += fmt.Sprintf("; then on node %s, in the project's folder: stellar compose down %s", node, service)
	}
	return fix + fmt.Sprintf("; if you are not moving the service, only remove the copy on node %s: stellar compose down %s", stray.Node, service)
}

// dataNodesOf returns the nodes for which the service of a stray container is recorded.
func dataNodesOf(s api.ServiceInstance, placements []api.Placement) []string {
	// The container's node may be a member of the project only through a shared network. But a placement lists only the
	// networks of containers that have DNS names, and a stray container has none. So add its networks here.
	own := project.On(s.Node, s.Project, placements).Own
	own.Networks = slices.Concat(own.Networks, s.Networks)
	return project.Of(own, placements).HomeOf(s.Service)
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

// engineCommand returns the docker or nerdctl command line that applies verb to the instance's container. The command
// works in any directory.
func engineCommand(s api.ServiceInstance, verb string) string {
	return netmode.EngineCommand(s.Namespace, s.Name, verb)
}
