package publish

import (
	"fmt"
	"strings"

	"stellar.io/stellar/ipam"
)

// TakenError is returned when somebody else has a port. Exactly one of Owner, Program, Rule and Forwarded is set.
type TakenError struct {
	Port      Port       // the wanted one
	Owner     ipam.Owner // the container that publishes it
	Program   string     // what listens there on the host, such as "nginx (pid 12)" or "the agent"
	Rule      string     // another program's NAT rule for the port, with its chain
	Forwarded bool       // the port is one of `stellar port add`
}

func (e *TakenError) Error() string {
	if e.Forwarded {
		return fmt.Sprintf("port %s cannot be published: this node forwards it, see `stellar port ls`", e.Port)
	}
	if e.Rule != "" {
		return fmt.Sprintf("port %s cannot be published: a NAT rule in %s forwards it", e.Port, e.Rule)
	}
	if e.Program != "" {
		return fmt.Sprintf("port %s cannot be published: %s listens there", e.Port, e.Program)
	}
	return fmt.Sprintf("port %s cannot be published: container %s/%s publishes it", e.Port, e.Owner.Namespace, e.Owner.ID)
}

// Reserves reports whether a program that listens only keeps others from the port: nerdctl
// does so for its containers, itself while their CNI plugins work and with `sleep` from then on.
// Neither answers anybody.
func Reserves(program string) bool {
	return strings.HasPrefix(program, "nerdctl (pid ") || strings.HasPrefix(program, "sleep (pid ")
}
