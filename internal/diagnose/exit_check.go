package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/ipam"
)

// checkExits inspects and probes the exits that this node's networks use, and this node's own work as an exit.
func (b *Backend) checkExits(ctx context.Context, p *parts) (r check.ExitReport) {
	state := p.Exits.State()
	r.Add(state.Problems...)
	b.checkPlainNetworks(ctx, p, &r)
	if len(state.Clients) > 0 { // All clients share their rules.
		remote := api.TraceEnd{Kind: api.TraceOutside, Address: internetSample(state.Spec)}
		side, err := b.forwardingSide(ctx, p, state.Clients[0], remote)
		r.AddHops(side.Leave)
		r.AddError(err)
	}
	if len(state.Networks) == 0 {
		return r
	}
	members, err := p.exitMembers(state, "")
	r.AddError(err)
	r.Add(routeProblems(state, members)...)
	for _, m := range members {
		f, err := misroutedExit(state.Spec, m.network, m.routes)
		r.Add(f)
		r.AddError(err)
	}
	for _, n := range state.Networks {
		r.Add(b.networkProblem(ctx, n))
	}
	for i, f := range r.Findings {
		r.Findings[i] = b.withServerInFix(p, f)
	}
	// The usable networks share one exit node, so one probe covers all of them.
	if i := slices.IndexFunc(state.Networks, func(n exits.Network) bool { return n.Problem.Code == "" }); i >= 0 {
		before := len(r.Findings)
		b.checkExitNode(ctx, p, state, state.Networks[i], &r)
		if exitWorks := len(r.Findings) == before; exitWorks {
			b.checkExitDNS(ctx, p, state, members, &r)
		}
	}
	return r
}

// networkProblem returns the reason why a network is blocked. The plan advises connecting a Docker network that has lost
// its subnet, but a managed network needs another command.
func (b *Backend) networkProblem(ctx context.Context, n exits.Network) cause.Finding {
	if len(n.Subnets) > 0 {
		return n.Problem
	}
	for _, d := range b.dockerNetworks(ctx) {
		if d.State == api.DockerManaged && d.Network == n.Name && !n.Problem.NeedsServer {
			n.Problem.Mend = "type `stellar compose up -d` in a project that uses " + d.Name
		}
	}
	return n.Problem
}

// withServerInFix names a server in a fix that changes the cluster's settings, unless this node is a server.
func (b *Backend) withServerInFix(p *parts, f cause.Finding) cause.Finding {
	if f.NeedsServer {
		f.NeedsServer = false
		p.View(func(s *ipam.State) { f.Mend = onServer(s, b.id.ID) + f.Mend })
	}
	return f
}

// checkExitNode probes a network's exit node, and asks that node whether it forwards the traffic.
func (b *Backend) checkExitNode(ctx context.Context, p *parts, state exits.State, n exits.Network, r *check.ExitReport) {
	f, err := b.probeExit(ctx, p, state.Spec, n)
	r.Add(f)
	r.AddError(err)
	local := api.TraceEnd{Kind: api.TraceHost, Node: b.id.Name, Address: state.Transit}
	remote := api.TraceEnd{Kind: api.TraceOutside, Address: internetSample(state.Spec)}
	hops, err := b.askExitNode(ctx, p, n.Exit, api.TraceSideSpec{Local: local, Remote: remote})
	r.AddHops(hops)
	if !isSilence(err) { // A silent agent gets a separate finding.
		r.AddError(err)
	}
}

// checkPlainNetworks reports each plain Docker network with running containers whose name has an exit. Such a network
// appears if Docker alone recreates a project after `stellar network rm`, or if the network is returned to Docker.
func (b *Backend) checkPlainNetworks(ctx context.Context, p *parts, r *check.ExitReport) {
	exitOf, onlyElsewhere := map[string]string{}, map[string]bool{}
	p.View(func(s *ipam.State) {
		for _, e := range s.Exits() {
			if e.Node == b.id.Name {
				continue
			}
			_, exists := s.Network(e.Network)
			_, holds := s.SubnetIn(e.Network, b.id.ID)
			exitOf[e.Network], onlyElsewhere[e.Network] = e.Node, exists && !holds
		}
	})
	if len(exitOf) == 0 {
		return
	}
	for _, n := range b.dockerNetworks(ctx) {
		name := cmp.Or(n.Network, compose.NetworkName(n.Name))
		if exitOf[name] == "" || n.State != api.DockerPlain || len(n.Containers) == 0 {
			continue
		}
		f := cause.Finding{
			Code: cause.ExitBypassed, Subject: n.Name,
			Message: fmt.Sprintf("the Docker network %s is not connected to Stellar, so it does not use the exit %s of network %s", n.Name, exitOf[name], name),
			Mend:    fmt.Sprintf("`stellar docker connect %s`; or, on a server: `stellar network set %s --exit none`", n.Name, name),
		}
		if onlyElsewhere[name] {
			f.Mend = fmt.Sprintf("if it belongs to that network: `stellar docker connect --join %s`; otherwise give its project another name", n.Name)
			f.Severity = cause.Warning // The network may be unrelated to the other nodes' network of that name.
		}
		r.Add(f)
	}
}
