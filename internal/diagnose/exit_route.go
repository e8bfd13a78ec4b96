package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/internal/service"
)

// exitMember is a running container in a network with an exit.
type exitMember struct {
	network   exits.Network
	endpoint  agent.Endpoint   // the container's endpoint in that network
	endpoints []agent.Endpoint // all endpoints of the container
	routes    []egress.DefaultRoute
}

// exitMemberOf reads the default routes of the container that has the endpoint e. ok is false if e's network has no exit
// on this node, or if the container has ended.
func (p *parts) exitMemberOf(state exits.State, e agent.Endpoint) (m exitMember, ok bool, err error) {
	i := slices.IndexFunc(state.Networks, func(n exits.Network) bool { return n.Name == e.Network })
	if i < 0 || !isUp(e) || e.PID == 0 {
		return m, false, nil
	}
	ns, err := p.openNamespace(e)
	if err != nil {
		return m, false, nil // The container has ended, or its problem gets a separate finding.
	}
	defer func() { _ = ns.Close() }() // The namespace was not modified, so a close error does not matter.
	m = exitMember{network: state.Networks[i], endpoint: e, endpoints: p.siblingsOf(e)}
	if m.routes, err = egress.DefaultRoutes(ns.FD()); err != nil {
		return m, false, fmt.Errorf("read the default route of %s: %w", m.name(), err)
	}
	return m, true, nil
}

// exitMembers returns this node's running containers in networks with an exit, each once. If network is not empty, it
// returns only the containers of that network. After an error, the result has the other containers.
func (p *parts) exitMembers(state exits.State, network string) (members []exitMember, err error) {
	seen := map[events.Key]bool{}
	for _, e := range p.Directory.Endpoints() {
		if seen[e.Key] || network != "" && e.Network != network {
			continue
		}
		m, ok, readErr := p.exitMemberOf(state, e)
		err = cmp.Or(err, readErr)
		if ok {
			seen[e.Key], members = true, append(members, m)
		}
	}
	return members, err
}

func (m exitMember) name() string {
	return labels.Printable(cmp.Or(m.endpoint.Name, m.endpoint.Key.String()))
}

// networkOf returns the Stellar network that has a route's interface, or "" if there is none.
func (m exitMember) networkOf(r egress.DefaultRoute) string {
	for _, e := range m.endpoints {
		if r.Addr.IsValid() && slices.Contains([]netip.Addr{e.Address, e.DockerAddress, e.ConnectedAddress}, r.Addr) {
			return e.Network
		}
	}
	return ""
}

// usesExit reports whether the container's IPv4 default route leads to an exit that this node can use.
func (m exitMember) usesExit(state exits.State) bool {
	return slices.ContainsFunc(m.routes, func(r egress.DefaultRoute) bool {
		return !r.IPv6 && r.Ingress != "" && state.Spec.Treatment(r.Ingress, r.Addr) == exitroute.Routed
	})
}

// routeProblem returns a finding if the container's default route r does not lead to an exit. An IPv6 route is never a
// problem, because the locks refuse IPv6 in any case.
func (m exitMember) routeProblem(state exits.State, r egress.DefaultRoute) cause.Finding {
	// A VPN in the container sends its own packets by another route, which the VPN's configuration chooses.
	isTunnelDevice := r.Kind == "tuntap" || r.Kind == "tun" || r.Kind == "wireguard"
	isVPN := r.Ingress == "" && isTunnelDevice
	isMatched := r.Ingress != "" && state.Spec.Treatment(r.Ingress, r.Addr) != exitroute.Direct
	if r.IPv6 || isVPN || isMatched || slices.Contains(state.Unseen, r.Ingress) {
		return cause.Finding{}
	}
	f := cause.Finding{Code: cause.Exit, Subject: m.endpoint.Key.String()}
	if r.Ingress != "" {
		f.Message = fmt.Sprintf("the agent has not applied the exit %s of network %s to the interface %s of %s",
			m.network.Exit, m.network.Name, labels.Printable(r.Ifname), m.name())
		f.Mend = cause.FixRestart()
		return f
	}
	f.Message = fmt.Sprintf("%s has no internet access: network %s has the exit %s, which its default route through %s (%s) cannot reach",
		m.name(), m.network.Name, m.network.Exit, labels.Printable(r.Ifname), cmp.Or(r.Kind, "a physical device"))
	f.Mend = "remove the container from the network of that interface, or make that network internal"
	return f
}

// pathProblem returns a finding if the container's default route r, or the host's routing behind it, does not lead packets
// for the target to the exit.
func (m exitMember) pathProblem(state exits.State, r egress.DefaultRoute, target netip.Addr) (cause.Finding, error) {
	if f := m.routeProblem(state, r); f.Code != "" {
		return f, nil
	}
	return misroutedExit(state.Spec, m.network, []egress.DefaultRoute{r}, target)
}

// misroutedExit returns a finding if the kernel does not route a container's packets into the tunnel, although it should.
func misroutedExit(spec exitroute.Spec, n exits.Network, routes []egress.DefaultRoute, target netip.Addr) (cause.Finding, error) {
	for _, r := range routes {
		if r.IPv6 || r.Ingress == "" || spec.Treatment(r.Ingress, r.Addr) != exitroute.Routed {
			continue
		}
		link, err := egress.ForwardingLink(r.Ingress, r.Addr, target)
		if err != nil || link == spec.Tunnel {
			return cause.Finding{}, err
		}
		return cause.Finding{
			Code: cause.Exit, Subject: n.Name, Mend: cause.FixRestart(),
			Message: fmt.Sprintf("network %s has no internet access: the host routes its packets to %s instead of %s, which leads to its exit %s",
				n.Name, cmp.Or(link, "nowhere"), spec.Tunnel, n.Exit),
		}, nil
	}
	return cause.Finding{}, nil
}

// routeProblems returns a finding for each container whose default route does not lead to its exit.
func routeProblems(state exits.State, members []exitMember) (findings []cause.Finding) {
	for _, m := range members {
		for _, r := range m.routes {
			if f := m.routeProblem(state, r); f.Code != "" {
				findings = append(findings, f)
			}
		}
	}
	return findings
}

// ExitProblem implements networks.Parts.ExitProblem. It sends no packets.
func ExitProblem(components *service.Parts, network string) string {
	p := &parts{components}
	state := p.Exits.State()
	i := slices.IndexFunc(state.Networks, func(n exits.Network) bool { return n.Name == network })
	if i < 0 {
		return ""
	}
	members, err := p.exitMembers(state, network)
	var problems []string
	for _, f := range slices.Concat(routeProblems(state, members), []cause.Finding{state.Networks[i].Problem}, state.Problems) {
		if f.Code == "" {
			continue
		}
		problem := f.Message + cause.FixSeparator + f.Mend
		if caveat := f.Caveat.Text(); caveat != "" {
			problem += "; " + caveat
		}
		problems = append(problems, problem)
	}
	if err != nil {
		problems = append(problems, "the agent cannot "+err.Error())
	}
	if len(problems) > 1 {
		return fmt.Sprintf("%s (and %d more, which `stellar check` lists)", problems[0], len(problems)-1)
	}
	return strings.Join(problems, "")
}
