package check

import (
	"fmt"

	"stellar.io/stellar/internal/base/cause"
)

// Sidecar describes a sidecar container that has lost its network. A sidecar shares the network namespace of another
// container, its owner. It is cut off when the owner stops, restarts or is removed.
type Sidecar struct {
	Who, Name  string
	Owner      string // the container that owns the namespace, or "" if that container is gone
	Restart    string // the command that restarts the sidecar
	RestartErr error  // the error from the agent's attempt to restart the sidecar
}

func (j *judgement) sidecars() {
	for _, s := range j.f.Sidecars {
		switch {
		case s.Owner == "":
			j.error(cause.Sidecar, s.Who, s.Name+" has no network: the container whose network it shares was removed or stopped",
				"in its project's folder: stellar compose up -d; without compose, create it again")
		case s.RestartErr != nil:
			j.error(cause.Sidecar, s.Who, fmt.Sprintf("%s shares the network of %s, and the agent cannot restart it there: %v", s.Name, s.Owner, s.RestartErr), s.Restart)
		default:
			j.error(cause.Sidecar, s.Who, fmt.Sprintf("%s has no network: it shares that of %s, which has restarted without it", s.Name, s.Owner), s.Restart)
		}
	}
}
