package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/project"
)

// WithServices returns a copy of the report, extended with the problems of the services on all nodes. It has no
// side effects.
//
// Each root cause appears once:
//   - Replicas with the same failure on one node share a finding.
//   - If a forwarded port fails because its service has failed, only the service is reported.
//   - If a service is down because its machine does not answer, and a finding explains that, the service gets a note.
func WithServices(r api.CheckReport, services []api.ServiceInstance) api.CheckReport {
	r.Items = slices.Clone(r.Items)
	for _, s := range services {
		if s.State == api.ServiceUnknown {
			r.Notes = appendOnce(r.Notes, fmt.Sprintf("the services on node %s: %s", s.Node, s.Reason))
		}
		if s.Copy == api.CopyReplica && s.State == api.ServiceRunning {
			r.Advice = appendOnce(r.Advice, cause.ReplicaAdvice(s.Project, s.Service, s.Node))
		}
		if s.Problem == nil {
			continue
		}
		if s.Readiness == api.ReplicaUnreachable && slices.ContainsFunc(r.Items, cutsOffNode) {
			r.Advice = appendOnce(r.Advice, s.Problem.Message)
			continue
		}
		r.Items = slices.DeleteFunc(r.Items, func(f api.CheckFinding) bool { return followsFrom(f, s, services) })
		if !slices.ContainsFunc(r.Items, func(f api.CheckFinding) bool { return explainsService(f, s) }) {
			r.Items = insertFinding(r.Items, withAffected(s, services))
		}
	}
	return r
}

// cutsOffNode reports whether a finding can be the reason why another machine does not answer.
func cutsOffNode(f api.CheckFinding) bool {
	return f.Severity == api.SeverityError && (f.Code == cause.PeerUnreachable || cause.KindOf(f.Code).Is(cause.OnPath))
}

// StoppedServiceNotes returns a note for each service of a split project that runs nowhere, while the project runs on another
// machine. It is no finding, because a user has stopped or removed the container. A finished job gets no note.
func StoppedServiceNotes(services []api.ServiceInstance, placements []api.Placement) (notes []string) {
	for _, s := range services {
		isDown := s.State == api.ServiceStopped || s.State == api.ServiceAbsent
		if !isDown || s.Copy != "" || s.Project == "" {
			continue
		}
		members := project.On(s.Node, s.Project, placements).Members()
		var runningOn []string
		hasReplica := false
		for _, other := range services {
			runsInProject := other.Project == s.Project && other.State == api.ServiceRunning && slices.Contains(members, other.Node)
			hasReplica = hasReplica || runsInProject && other.Service == s.Service
			if runsInProject && other.Node != s.Node {
				runningOn = appendOnce(runningOn, other.Node)
			}
		}
		if runningOn != nil && !hasReplica {
			notes = appendOnce(notes, fmt.Sprintf("the service %s of project %s does not run on %s, while the project runs on %s; "+
				"to start it, on node %[3]s, in the project's folder: stellar compose up -d %[1]s", s.Service, s.Project, s.Node, strings.Join(runningOn, " and ")))
		}
	}
	return notes
}

// withAffected returns the finding for a service instance's problem. If the same problem affects several containers,
// their names are appended to the message.
func withAffected(s api.ServiceInstance, all []api.ServiceInstance) api.CheckFinding {
	finding := *s.Problem
	var names []string
	for _, other := range all {
		if other.Problem != nil && explainsService(finding, other) {
			names = append(names, other.Name)
		}
	}
	if len(names) > 1 {
		finding = affecting(finding, "container", names)
	}
	return finding
}

// followsFrom reports whether a finding is a consequence of an instance's problem.
func followsFrom(f api.CheckFinding, s api.ServiceInstance, all []api.ServiceInstance) bool {
	switch f.Code {
	case cause.PortForward:
		isTarget := func(target api.ServiceInstance) bool {
			return slices.ContainsFunc(target.ForwardedPorts, func(p api.PortForward) bool { return f.Subject == p.Node+":"+p.Listen() })
		}
		hasWorkingTarget := slices.ContainsFunc(all, func(other api.ServiceInstance) bool {
			return isTarget(other) && other.Readiness.Serves() && other.Problem == nil
		})
		return isTarget(s) && !hasWorkingTarget
	case cause.ComposeOverride:
		// This finding advises the user to connect a container to Stellar. That is bad advice for a stray container,
		// because it duplicates another node's service with separate data. Treat the finding as a consequence of the
		// stray container, unless it covers other containers too.
		return s.Copy == api.CopyStray && isAbout(f, s) && len(affectedBy(f)) <= 1
	}
	return false
}

// explainsService reports whether a finding already names an instance's problem, or the cause of that problem.
func explainsService(f api.CheckFinding, s api.ServiceInstance) bool {
	switch f.Code {
	case s.Problem.Code:
		// Here a ComposeOverride finding means that a service runs outside Stellar's networks. One `stellar compose up`
		// fixes all of the project's services on a node, so one finding per project and node is enough.
		sameFix := f.Code == cause.ComposeOverride && strings.HasPrefix(f.Subject, s.Project+"/")
		sameSubject := f.Subject == s.Problem.Subject || isAbout(f, s)
		sameProblem := sameSubject || sameFix
		return f.Node == s.Node && sameProblem
	case cause.DockerPort, cause.Endpoint, cause.Sidecar:
		return s.Copy != api.CopyStray && isAbout(f, s)
	}
	return false
}

func isAbout(f api.CheckFinding, s api.ServiceInstance) bool {
	subjects := append(affectedBy(f), f.Subject)
	namesContainer := slices.Contains(subjects, s.Name) || slices.Contains(subjects, s.Namespace+"/"+s.Container)
	return f.Node == s.Node && namesContainer
}

// insertFinding inserts the error f into a sorted list of findings. Errors come first, sorted by cause.Order.
func insertFinding(all []api.CheckFinding, f api.CheckFinding) []api.CheckFinding {
	for i, other := range all {
		if other.Severity != api.SeverityError || cause.Place(other.Code) > cause.Place(f.Code) {
			return slices.Insert(all, i, f)
		}
	}
	return append(all, f)
}

func appendOnce(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(slices.Clip(list), text)
}

// WithExternal returns a copy of the report, extended with the findings about the external services of all nodes. If a
// forwarded port fails because its external service does, only the service is reported. It has no side effects.
func WithExternal(r api.CheckReport, findings []api.CheckFinding) api.CheckReport {
	r.Items = slices.Clone(r.Items)
	for _, f := range findings {
		repeatsFinding := func(port api.CheckFinding) bool { return port.Code == f.Code && port.Origin == f.Subject }
		r.Items = insertFinding(slices.DeleteFunc(r.Items, repeatsFinding), f)
	}
	return r
}
