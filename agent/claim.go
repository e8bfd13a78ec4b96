package agent

import (
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

// claims are the ports that owners publish or are about to: the kernel's side names a port's
// owner only once that has an endpoint. The agent's lock guards them.
type claims map[hostPort][]claim

type hostPort struct {
	protocol uint8
	port     uint16
}

type claim struct {
	publish.Port
	owner ipam.Owner
}

// set makes the owner's ports exactly these. Where another owner has one of them it changes
// nothing and returns a *publish.TakenError.
func (c claims) set(o ipam.Owner, was, ports []publish.Port) error {
	for _, p := range ports {
		for _, other := range c[hostPort{p.Protocol, p.HostPort}] {
			if other.owner != o && other.Overlaps(p) {
				return &publish.TakenError{Port: p, Owner: other.owner}
			}
		}
	}
	for _, p := range was {
		at := hostPort{p.Protocol, p.HostPort}
		c[at] = slices.DeleteFunc(c[at], func(x claim) bool { return x.owner == o })
		if len(c[at]) == 0 {
			delete(c, at)
		}
	}
	for _, p := range ports {
		at := hostPort{p.Protocol, p.HostPort}
		c[at] = append(c[at], claim{p, o})
	}
	return nil
}

func (a *Agent) claim(o ipam.Owner, was, ports []publish.Port) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.claims.set(o, was, ports)
}
