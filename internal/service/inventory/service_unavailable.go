package inventory

import (
	"cmp"
	"fmt"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// IsUnavailable reports whether an instance is known to serve no clients.
func IsUnavailable(s api.ServiceInstance) bool {
	mayRun := s.State == api.ServiceRunning || s.State == api.ServiceUnknown
	return !mayRun || s.Copy == api.CopyStray
}

// WhyUnavailable returns the finding for an instance of a compose service that serves no clients, or has no address. That
// is the instance's Problem if it has one. Otherwise its user has caused the state, so only a trace to it reports it.
func WhyUnavailable(s api.ServiceInstance) cause.Finding {
	if p := s.Problem; p != nil {
		return cause.Finding{Code: p.Code, Message: p.Message, Mend: p.Mend}
	}
	if s.State == api.ServiceRunning && s.Copy != api.CopyStray {
		s.Readiness = api.ReplicaNoAddress // Its health does not matter until it has an address.
	}
	code, state, fix := cause.ServiceStopped, whyNotReady(s), replicaFix(s)
	switch {
	case s.Copy == api.CopyStray:
		code, fix = cause.ServiceStray, "stellar service ls "+shellescape.Quote(s.Project)
	case s.State == api.ServiceCreated:
		state = "has never started"
	case s.State == api.ServiceRunning && s.PlainEngine:
		code, state, fix = cause.Endpoint, "runs only in its engine's own networks", composeUpFix(s)
	case s.State == api.ServiceRunning:
		code = cause.Endpoint
	}
	message := fmt.Sprintf("the service %s of project %s on node %s %s", s.Service, s.Project, s.Node, state)
	return cause.Finding{Code: code, Message: message, Mend: fix}
}

// CompareUsability orders the instances of a service. Those that serve clients come first, and then those whose state
// explains an outage best.
func CompareUsability(a, b api.ServiceInstance) int { return cmp.Compare(usability(a), usability(b)) }

// usability ranks an instance; lower is better.
func usability(s api.ServiceInstance) int {
	const (
		healthy = iota
		unhealthy
		unknown
		failed
		stopped
		stray
		absent
	)
	switch {
	case s.Copy == api.CopyStray:
		return stray
	case s.State == api.ServiceRunning && s.Problem == nil:
		return healthy
	case s.State == api.ServiceRunning:
		return unhealthy
	case s.State == api.ServiceUnknown:
		return unknown
	case s.State == api.ServiceAbsent:
		return absent
	case s.Problem != nil:
		return failed
	}
	return stopped
}
