package check

import (
	"cmp"
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// ResolvConf describes a running container in which the agent has failed to install Stellar's resolv.conf.
type ResolvConf struct {
	Who    string
	Name   string // the name from Docker or nerdctl, if any
	Reason string
	Remedy string // the fix; if empty, `stellar endpoint repair` is suggested
}

func (j *judgement) resolvConfs() {
	for _, c := range j.f.ResolvConfs {
		j.record(api.CheckFinding{
			Severity: api.SeverityWarning, Code: cause.ContainerResolver, Subject: c.Who, Origin: c.Reason,
			Message: fmt.Sprintf("%s lacks Stellar's resolv.conf and cannot resolve container names: %s", cmp.Or(c.Name, c.Who), c.Reason),
			Mend:    cmp.Or(c.Remedy, cause.FixEndpoint(c.Who)),
		})
	}
}
