package check

import (
	"cmp"
	"fmt"

	"stellar.io/stellar/internal/base/cause"
)

// ResolvConf is a running container that lacks Stellar's resolv.conf, not by its user's choice.
type ResolvConf struct {
	Who    string
	Name   string // by its client; "": none
	Reason string
	Remedy string // "": try again
}

func (j *judgement) resolvConfs() {
	for _, c := range j.f.ResolvConfs {
		j.warn(cause.ContainerResolver, c.Who,
			fmt.Sprintf("%s lacks Stellar's resolv.conf and cannot resolve container names: %s", cmp.Or(c.Name, c.Who), c.Reason),
			cmp.Or(c.Remedy, cause.FixEndpoint(c.Who)))
	}
}
