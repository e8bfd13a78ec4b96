package check

import (
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// Unattached is a container that asks for a network and does not get it.
type Unattached struct {
	Who, Name, Reason string
	Code              string // the agent's rejection code
	Retrying          bool   // true if the agent retries, false if it has rejected the container
}

func (j *judgement) unattached() {
	for _, c := range j.f.Unattached {
		who := c.Who
		if c.Name != "" {
			who = fmt.Sprintf("%s (%s)", c.Name, c.Who)
		}
		found := api.CheckFinding{
			Severity: api.SeverityError, Code: cause.Endpoint, Subject: c.Who, Origin: c.Reason,
			Message: fmt.Sprintf("container %s is rejected: %s", who, c.Reason), Mend: cause.FixUnattached(c.Code),
		}
		if c.Retrying {
			found.Severity, found.Mend = api.SeverityWarning, cause.FixUnattached("")
			found.Message = fmt.Sprintf("container %s is not attached yet, and the agent retries: %s", who, c.Reason)
		}
		j.record(found)
	}
}
