package check

import (
	"fmt"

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
		if c.Retrying {
			j.warn(cause.Endpoint, c.Who, fmt.Sprintf("container %s is not attached yet, and the agent retries: %s", who, c.Reason), cause.FixUnattached(""))
		} else {
			j.error(cause.Endpoint, c.Who, fmt.Sprintf("container %s is rejected: %s", who, c.Reason), cause.FixUnattached(c.Code))
		}
	}
}
