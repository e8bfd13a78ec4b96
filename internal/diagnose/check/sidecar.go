package check

import (
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// Sidecar describes a sidecar container that has lost its network. A sidecar shares the network namespace of another
// container, its owner. It is cut off when the owner stops, restarts or is removed.
type Sidecar struct {
	Who, Name  string
	Owner      string // the container that owns the namespace, or "" if that container is gone
	Restart    string // the engine's command that restarts a container, without the container's name
	RestartErr error  // the error from the agent's attempt to restart the sidecar
}

func (j *judgement) sidecars() {
	for _, s := range j.f.Sidecars {
		found := api.CheckFinding{Severity: api.SeverityError, Code: cause.Sidecar, Subject: s.Who, Mend: j.commandFor(s.Restart, s.Name)}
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
