package agent

import "fmt"

// Exits keeps the containers of networks with an exit from reaching the internet by their other networks. Calls are
// concurrent.
type Exits interface {
	// Confine announces all networks of a container, before the container has their interfaces. If one of them has an
	// exit, the process pid cannot bypass that exit once Confine has returned nil. pid is 0 if no process is known.
	Confine(container string, pid int, networks []string) error
	// Admit blocks until a container in the given networks can use its present interfaces to reach its exit. It returns at
	// once if none of the networks has an exit.
	Admit(networks []string)
}

// requestedNetworks returns the networks in which the container has or awaits an endpoint.
func (c *container) requestedNetworks() (networks []string) {
	for _, r := range c.order {
		if r.attachable() {
			networks = append(networks, r.shared.network)
		}
	}
	return networks
}

// confine must precede each step that gives the container an interface, because the container's program may be running.
func (p *pass) confine(f facts) error {
	if p.agent.cfg.Exits == nil || p.c.isAttachment() {
		return nil
	}
	pid := 0
	if p.task.ns != nil && !f.foreign {
		pid = p.task.ns.PID()
	}
	if err := p.agent.cfg.Exits.Confine(p.c.Key.String(), pid, p.c.requestedNetworks()); err != nil {
		return fmt.Errorf("apply the network's exit: %w", err)
	}
	return nil
}

// awaitExit follows an attach, so that the program's first packets to the internet are not dropped.
func (p *pass) awaitExit(adopted bool) {
	if p.agent.cfg.Exits == nil || p.c.isAttachment() {
		return
	}
	if !adopted || p.task.ns.Parked() {
		p.agent.cfg.Exits.Admit(p.c.requestedNetworks())
	}
}
