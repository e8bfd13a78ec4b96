package trace

import (
	"cmp"
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/netsetup"
)

// ContainerFindings evaluates the hops between a container and its host, for packets to f.Remote. It returns only the
// first error, because later ones may be consequences. Without f.Container, it evaluates only the host's hops.
func ContainerFindings(f *Facts) []api.CheckFinding {
	p := &path{f: f}
	if !f.Routed {
		p.bridge()
	}
	p.hostLink()
	if p.containerLink() {
		if f.Remote.Kind == api.TraceOutside && !f.Bound {
			p.add(whatRoute, f.Local.String(), f.defaultRoute())
		} else {
			p.containerRoute()
		}
		p.containerNeighbour()
	}
	if !f.Routed && !f.IPv6 {
		p.fdb(f.Local, cmp.Or(f.MAC, netsetup.MACFor(f.Local.Address).String()), f.HostIfname)
	}
	if f.staticGateway() {
		p.routeToContainer()
	}
	p.hostNeighbour()
	for i, found := range p.findings {
		if found.Severity == api.SeverityError {
			return p.findings[i : i+1]
		}
	}
	return p.findings
}

// repair returns the command that restores the container's interface, routes and neighbour entries.
func (f *Facts) repair() string {
	if f.Lease.IsValid() { // The interface is Docker's.
		return "docker restart " + f.Local.Container
	}
	return f.unlessAgentDown(cause.FixEndpoint(f.Local.String()))
}

// unlessAgentDown returns the fix for something that the agent maintains. An agent that starts restores all of that.
func (f *Facts) unlessAgentDown(fix string) string {
	if f.AgentDown {
		return cause.FixRestart()
	}
	return fix
}

// inContainer returns a command that runs in the container's network namespace.
func (f *Facts) inContainer(format string, args ...any) string {
	command := fmt.Sprintf(format, args...)
	if f.PID == 0 {
		return command
	}
	return hint.AsRoot(fmt.Sprintf("nsenter -t %d -n %s", f.PID, command)).String()
}

// fix returns the fix for an endpoint that is not up.
func (e Endpoint) fix() string {
	if e.Reason == "" && e.RejectCode == "" {
		return "start the container"
	}
	return cause.FixUnattached(e.RejectCode)
}

// endpoint adds the hop for the agent's state of the container.
func (p *path) endpoint() { p.add(whatEndpoint, p.f.Local.String(), p.f.endpointState()) }

func (f *Facts) endpointState() verdict {
	e, addr := f.Endpoint, f.Local.Address
	switch {
	case !e.Known:
		return broken(cause.Endpoint, "stellar endpoint ls", "no container on this node has the address %s", addr)
	case !e.Up && e.Reason == "" && f.Local.Namespace == dockerstate.Namespace:
		name := cmp.Or(e.Name, f.Local.Container)
		return broken(cause.Endpoint, cause.FixDockerStopped(name), "%s does not run", name)
	case !e.Up:
		return broken(cause.Endpoint, e.fix(), "%s: %s", e.State, cmp.Or(e.Reason, "the container does not run"))
	case f.Lease.IsValid() && f.ConnectedAddress.IsValid():
		return fine("%s, %s; it reaches this destination from Docker's address %s", e.State, f.Lease, addr)
	case f.Lease.IsValid():
		return fine("%s, %s, which the host translates to Docker's address %s", e.State, f.Lease, addr)
	case e.Network != "":
		return fine("%s, %s in network %s", e.State, addr, e.Network)
	}
	return fine("%s, %s", e.State, addr)
}

// containerFilter adds the hop for the container's own firewall. hook is "input" or "output".
func (p *path) containerFilter(hook string) {
	f := p.f
	pkt := firewall.Packet{Out: f.Ifname, Src: f.Local.Address, Dst: f.Remote.Address, Established: f.Answering}
	hooks := hooksOf("ip", "output", "postrouting")
	if hook == "input" {
		pkt = firewall.Packet{In: f.Ifname, Src: f.Remote.Address, Dst: f.Local.Address, Established: !f.Answering}
		hooks = hooksOf("ip", "prerouting", "input")
	}
	v := p.firewall(f.Container.Filters, pkt, hooks, cause.ContainerFilter)
	if v.fix.Text != "" {
		v.fix.Text = f.inContainer("%s", v.fix.Text)
		v.fix.Caveat.Until = "the container restarts"
		v.fix.Caveat.Keep = "make the same change where the container sets up its firewall"
	}
	p.add(whatFilter, f.Local.String(), v)
}
