package check

import (
	"cmp"
	"fmt"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// unattached reports the containers that ask for a network and do not get it.
func (j *judgement) unattached() {
	for _, e := range j.f.Members {
		isRetrying := e.State == agent.StateRetrying
		if e.RejectCode == "" && !isRetrying {
			continue
		}
		who := e.Key.String()
		if e.Name != "" {
			who = fmt.Sprintf("%s (%s)", e.Name, who)
		}
		found := api.CheckFinding{
			Severity: api.SeverityError, Code: cause.Endpoint, Subject: e.Key.String(), Origin: e.Reason,
			Message: fmt.Sprintf("container %s is rejected: %s", who, e.Reason), Mend: cause.FixUnattached(e.RejectCode),
		}
		if isRetrying {
			found.Severity, found.Mend = api.SeverityWarning, cause.FixUnattached("")
			found.Message = fmt.Sprintf("container %s is not attached yet, and the agent retries: %s", who, e.Reason)
		}
		j.record(found)
	}
}

// resolvConfs reports the running containers in which the agent has failed to install Stellar's resolv.conf.
func (j *judgement) resolvConfs() {
	for _, e := range j.f.Members {
		who, conf := e.Key.String(), e.ResolvConf
		if conf.State != agent.ResolvConfFailed {
			continue
		}
		j.record(api.CheckFinding{
			Severity: api.SeverityWarning, Code: cause.ContainerResolver, Subject: who, Origin: conf.Reason,
			Message: fmt.Sprintf("%s lacks Stellar's resolv.conf and cannot resolve container names: %s", cmp.Or(e.Name, who), conf.Reason),
			Mend:    cmp.Or(conf.Remedy, cause.FixEndpoint(who)),
		})
	}
}

// sidecars reports the sidecars that were cut off when the owner of their network namespace stopped, restarted or was removed.
func (j *judgement) sidecars() {
	for _, s := range j.f.Sidecars {
		s.Name, s.Owner = labels.Printable(s.Name), labels.Printable(s.Owner)
		client := "nerdctl"
		if s.Docker {
			client = "docker"
		} else if s.Key.Namespace != "default" {
			client += " --namespace " + s.Key.Namespace
		}
		found := api.CheckFinding{Severity: api.SeverityError, Code: cause.Sidecar, Subject: s.Key.String(), Mend: j.commandFor(client+" restart", s.Name)}
		switch {
		case s.Owner == "":
			found.Message = s.Name + " has no network: the container whose network it shares was removed or stopped"
			found.Mend = "in its project's folder: stellar compose up -d; without compose, create it again"
		case s.RestartErr != nil:
			found.Message = fmt.Sprintf("%s shares the network of %s, and the agent cannot restart it there: %v", s.Name, s.Owner, s.RestartErr)
			found.Origin = s.RestartErr.Error()
		default:
			found.Message = fmt.Sprintf("%s has no network: it shares that of %s, which has restarted without it", s.Name, s.Owner)
			found.Origin = s.Owner
		}
		j.record(found)
	}
}
