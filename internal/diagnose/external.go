package diagnose

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	hostfacts "stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/service/externalcheck"
	"stellar.io/stellar/ipam"
)

// externalSide answers a request with api.TraceSideSpec.External.
func (b *Backend) externalSide(ctx context.Context, p *parts, spec api.TraceSideSpec) (api.TraceSide, error) {
	s, ok := p.External.Lookup(spec.Local.Container)
	if !ok {
		return api.TraceSide{}, api.Errorf(api.CodeNotFound, "node %s has no external service %.64q", b.id.Name, spec.Local.Container)
	}
	ports := s.Ports
	if spec.Port != 0 {
		ports = external.Ports{{Protocol: unix.IPPROTO_TCP, First: spec.Port, Last: spec.Port}}
	}
	rules := sync.OnceValue(func() firewall.Ruleset {
		rules, _ := hostfacts.Filters(ctx, -1) // `stellar check` names the rules that cannot be read.
		return rules
	})
	findings := externalcheck.Inspector{External: p.External, Directory: p.Directory, Node: b.id.Name, Firewall: rules}.Inspect(ctx, s, ports)
	return trace.ExternalSide(b.id.Name, s.Name, findings, externalcheck.Summary(s, ports)), nil
}

// askExternal has the node of an external service inspect one TCP port of it, or all ports if port is 0.
func (w *tracing) askExternal(ctx context.Context, end traceEnd, port uint16) (api.TraceSide, error) {
	// A request needs two addresses, but the node finds the service by its name. A detached service has no address.
	end.Address = netip.IPv4Unspecified()
	return w.ask(ctx, end, api.TraceSideSpec{External: true, Local: end.TraceEnd, Remote: end.TraceEnd, Port: port})
}

// withExternal continues a trace that ends at the lease of an external service to its device or program.
func (w *tracing) withExternal(ctx context.Context, t api.Trace) api.Trace {
	if !trace.IsExternal(w.to.TraceEnd) || !trace.ReachesLease(t) {
		return t
	}
	side, err := w.askExternal(ctx, w.to, w.port)
	if err != nil {
		side = trace.NoExternalSide(w.to.Node, w.to.Container, err)
	}
	return trace.WithExternal(t, side)
}

// explainDetached replaces the error for an unknown destination if that is an external service without an endpoint. The
// error then has the finding of `stellar check`.
func (b *Backend) explainDetached(ctx context.Context, p *parts, name string, unknown error) error {
	if !isNotFound(unknown) {
		return unknown
	}
	list, _ := b.node.Services(ctx, "") // The list is empty after an error.
	for _, s := range list.External {
		if s.Name != name || s.State != api.ExternalDetached {
			continue
		}
		if found := b.externalFindings(ctx, p, s); len(found) > 0 {
			return api.Errorf(api.CodeConflict, "%s", found[0].Message).WithHint(found[0].Mend)
		}
	}
	return unknown
}

// checkExternal returns the faults of the given external services, which may be on any node.
func (b *Backend) checkExternal(ctx context.Context, services []api.ExternalService) []api.CheckFinding {
	p, err := b.parts()
	if err != nil {
		return nil
	}
	results := make([][]api.CheckFinding, len(services))
	var tasks sync.WaitGroup
	for i, s := range services {
		hasUDP := slices.ContainsFunc(s.Ports, func(port string) bool { return strings.HasSuffix(port, "/udp") })
		allPortsAnswer := s.State == api.ExternalAnswering && s.Reason == "" && !hasUDP
		if !allPortsAnswer {
			tasks.Go(func() { results[i] = b.externalFindings(ctx, p, s) })
		}
	}
	tasks.Wait()
	return slices.Concat(results...)
}

func (b *Backend) externalFindings(ctx context.Context, p *parts, s api.ExternalService) (findings []api.CheckFinding) {
	var end traceEnd
	p.View(func(st *ipam.State) {
		m, _ := st.NodeByName(s.Node)
		end = hostEnd(st, m)
	})
	end.TraceEnd = api.TraceEnd{Kind: api.TraceContainer, Node: s.Node, Namespace: external.Namespace, Container: s.Name}
	report := func(code, message, fix string, caveat api.Caveat) {
		findings = append(findings, api.CheckFinding{Severity: api.SeverityError, Code: code, Node: s.Node, Subject: s.Name, Message: message, Mend: fix, Caveat: caveat})
	}
	side, err := (&tracing{b: b, p: p}).askExternal(ctx, end, 0)
	if err != nil {
		report(cause.NotProbed, "external service "+s.Name+" was not inspected: "+err.Error(), "on node "+s.Node+": stellar check", api.Caveat{})
	}
	for _, h := range side.Enter {
		if h.State == api.TraceBroken {
			report(h.Code, h.Detail, h.Mend, h.Caveat)
		}
	}
	return findings
}
