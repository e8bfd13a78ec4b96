package diagnose

import (
	"cmp"
	"context"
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
	for _, e := range p.Agent.Endpoints() {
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

// bypass returns a finding if the container reaches the internet by the route r without any exit.
func (m exitMember) bypass(state exits.State, r egress.DefaultRoute, inspect dockerInspector) cause.Finding {
	// A VPN in the container sends its own packets by another route, which the VPN's configuration chooses.
	isTunnelDevice := r.Kind == "tuntap" || r.Kind == "tun" || r.Kind == "wireguard"
	isVPN := r.Ingress == "" && isTunnelDevice
	isLocked := r.Ingress != "" && state.Spec.Treatment(r.Ingress, r.Addr) != exitroute.Direct
	if isVPN || isLocked || slices.Contains(state.Unseen, r.Ingress) {
		return cause.Finding{}
	}
	route := "default route"
	if r.IPv6 {
		route = "IPv6 default route"
	}
	by := fmt.Sprintf("its interface %s (%s)", labels.Printable(r.Ifname), cmp.Or(r.Ingress, r.Kind, "a physical device"))
	if other := m.networkOf(r); other != "" && other != m.network.Name {
		by = "network " + other
	}
	return cause.Finding{
		Code: cause.ExitBypassed, Subject: m.endpoint.Key.String(), Mend: m.bypassFix(state, r, inspect(m)),
		Message: fmt.Sprintf("%s reaches the internet from this node's address, although network %s has the exit %s: its %s leads through %s",
			m.name(), m.network.Name, m.network.Exit, route, by),
	}
}

// bypasses returns a finding for each container that bypasses its exit.
func bypasses(state exits.State, members []exitMember, inspect dockerInspector) (findings []cause.Finding) {
	for _, m := range members {
		for _, r := range m.routes {
			if f := m.bypass(state, r, inspect); f.Code != "" {
				findings = append(findings, f)
				break
			}
		}
	}
	return findings
}

// ExitProblem implements networks.Parts.ExitProblem. It sends no packets.
func ExitProblem(components *service.Parts, dockerSocket, network string) string {
	p := &parts{components}
	state := p.Exits.State()
	i := slices.IndexFunc(state.Networks, func(n exits.Network) bool { return n.Name == network })
	if i < 0 {
		return ""
	}
	members, err := p.exitMembers(state, network)
	inspect := inspectorAt(context.Background(), dockerSocket)
	var problems []string
	for _, f := range slices.Concat(bypasses(state, members, inspect), []cause.Finding{state.Networks[i].Problem}, state.Problems) {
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
