package diagnose

import (
	"context"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/ipam"
)

// checkExits inspects and probes the exits that this node's networks use, and this node's own work as an exit.
func (b *Backend) checkExits(ctx context.Context, p *parts) (r check.ExitReport) {
	state := p.Exits.State()
	r.Add(state.Problems...)
	r.Add(b.unappliedExits(ctx, p)...)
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
	for _, m := range members {
		for _, route := range m.routes {
			f, err := m.pathProblem(state, route, internetSample(state.Spec))
			r.Add(f)
			r.AddError(err)
		}
	}
	for _, n := range state.Networks {
		r.Add(b.networkProblem(ctx, p, n))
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

// networkProblem returns the reason why a network is blocked on this node, or zero.
func (b *Backend) networkProblem(ctx context.Context, p *parts, n exits.Network) cause.Finding {
	f := n.Problem
	if f.NeedsServer {
		f.NeedsServer = false
		p.View(func(s *ipam.State) { f.Mend = onServer(s, b.id.ID) + f.Mend })
		return f
	}
	if len(n.Subnets) > 0 {
		return f
	}
	// The plan advises connecting the Docker network that has lost its subnet. It does not know that network's state.
	for _, d := range b.dockerNetworks(ctx) {
		switch {
		case d.Network != n.Name:
		case d.Missing: // No container lacks the internet.
			return cause.Finding{}
		case d.State == api.DockerManaged:
			f.Mend = "type `stellar compose up -d` in a project that uses " + d.Name
		}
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
