package portadmin

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/apifinding"
	"stellar.io/stellar/ipam"
)

// askTimeout is how long a node may take to report on its forwarded ports, excluding the time for probes.
const askTimeout = 2 * time.Second

// PortForwards implements server.Ports.
func (b *Backend) PortForwards(ctx context.Context, q api.PortForwardQuery) ([]api.PortForward, error) {
	p, err := b.Parts()
	if err != nil {
		return nil, err
	}
	if _, forwarded := server.Forwarded(ctx); forwarded {
		return b.ask(ctx, p, b.Name, q)
	}
	if q.Index == 0 {
		wait, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		_ = p.Forwards.Await(wait, indexOf(p)) // After a timeout, use the last known list of ports.
	}
	_, d := p.Forwards.Routes()
	all := b.inspect(ctx, p, d.Ports, q)
	slices.SortFunc(all, func(a, b api.PortForward) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), a.HostPort-b.HostPort, cmp.Compare(a.Protocol, b.Protocol), a.HostAddress.Compare(b.HostAddress))
	})
	return all, nil
}

// answer returns one node's report on its forwarded ports.
type answer func() ([]api.PortForward, error)

// inspect collects the status of each port from its listening node, and then from the node that runs the target
// container. It asks each node only once.
func (b *Backend) inspect(ctx context.Context, p *Parts, ports []ipam.PortForward, q api.PortForwardQuery) []api.PortForward {
	var answers sync.Map // an answer by node name
	reportOf := func(node string, f api.PortForward) api.PortForward {
		ask, _ := answers.LoadOrStore(node, answer(sync.OnceValues(func() ([]api.PortForward, error) { return b.ask(ctx, p, node, q) })))
		all, err := ask.(answer)()
		if i := slices.IndexFunc(all, func(o api.PortForward) bool { return samePort(o, f) }); i >= 0 {
			return all[i]
		}
		f.Problem = problem(f, node, cause.Finding{Code: cause.PortSilent, Message: "node " + node + " has not applied the port yet", Mend: "on node " + node + ": stellar status"})
		if err != nil { // the kernel goes on forwarding without an agent
			f.Problem = problem(f, node, service.SilentAgent(node, p.Monitored().ByName(node)))
			f.Problem.Severity = api.SeverityWarning
		}
		return f
	}
	out := make([]api.PortForward, len(ports))
	var tasks sync.WaitGroup
	for i, f := range ports {
		tasks.Go(func() {
			out[i] = reportOf(f.Node, Describe(f))
			l := out[i]
			targetIsRemote := l.TargetNode != "" && l.TargetNode != l.Node
			noCauseFound := l.Problem == nil || l.Problem.Code == cause.PortSilent
			lacksTarget := l.TargetNode == "" && l.Problem != nil && l.Problem.Code == cause.PortForward
			switch {
			case targetIsRemote && noCauseFound:
				out[i] = merge(l, reportOf(l.TargetNode, l))
			case lacksTarget && l.Pin.Node != "" && l.Pin.Node != l.Node:
				out[i] = mergeClosed(l, reportOf(l.Pin.Node, l))
			}
		})
	}
	tasks.Wait()
	return out
}

const smtpPort = 25

// merge combines the reports of the listening node and the container's node. It prefers an error from the container's
// node, which can better explain a failed probe.
func merge(listener, target api.PortForward) api.PortForward {
	if voidsPin(listener, target) {
		return target
	}
	listener.Container, listener.Address = target.Container, target.Address
	listener.HidesClients = listener.HidesClients || target.HidesClients
	explains := target.Problem != nil && (target.Problem.Severity == api.SeverityError || target.Problem.Code == cause.PortDropped)
	// The probe from outside explains none of the listener's problems. If it alone fails, a firewall closes the port.
	// That does not hold for SMTP, which the prober's own provider is likely to block.
	onlyProbeFails := listener.Problem == nil && target.Problem != nil && target.Problem.Code == cause.PortSilent
	if onlyProbeFails && listener.HostPort != smtpPort {
		target.Problem.Severity = api.SeverityError
	}
	if listener.Problem == nil || explains {
		listener.Problem = target.Problem
	}
	return listener
}

// mergeClosed combines the reports on a port whose target does not run. It prefers the fix of the node on which the
// target last ran, because that node knows the stopped containers.
func mergeClosed(listener, target api.PortForward) api.PortForward {
	if voidsPin(listener, target) {
		return target
	}
	agrees := target.TargetNode == "" && target.Pin.IsSame(listener.Pin)
	if agrees && target.Problem != nil && target.Problem.Code == cause.PortForward {
		listener.Problem.Mend = target.Problem.Mend
	}
	return listener
}

// voidsPin reports whether the target's node has removed the external service to which the listener has pinned a port. The
// listener cannot know that.
func voidsPin(listener, target api.PortForward) bool {
	return listener.Pin.External && target.Pin.Node == ""
}

// ask returns the named node's report on its forwarded ports.
func (b *Backend) ask(ctx context.Context, p *Parts, name string, q api.PortForwardQuery) ([]api.PortForward, error) {
	timeout := askTimeout
	if q.Probe {
		timeout += 2 * probeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if name == b.Name {
		if err := p.Forwards.Await(ctx, q.Index); err != nil {
			return nil, err
		}
		return b.inspectLocally(ctx, p, q), nil
	}
	var node ipam.Node
	p.View(func(s *ipam.State) { node, _ = s.NodeByName(name) })
	c, err := p.Relay(ctx, node.ID, node.Address)
	if err != nil {
		return nil, err
	}
	return c.PortForwards(ctx, q)
}

// describe converts a route to its API type, leaving Problem unset.
func describe(r forwards.Route) api.PortForward {
	ports := forwards.Range(r.PortForward)
	f := api.PortForward{
		Node: r.Node, Network: r.Network, Target: r.PortForward.Target, TargetNode: r.Machine.Name, Container: r.Container.Owner, Address: r.Container.Addr, Path: string(r.Path),
		AllowFrom: r.AllowFrom, Masquerade: r.Masquerade, HidesClients: r.HidesClients,
		PublishedPort: api.PublishedPort{
			Protocol: ports.ProtocolName(), HostAddress: ports.Host, HostPort: int(ports.HostPort), ContainerPort: int(ports.Container), Count: ports.Count, Reach: ports.Reach(),
		},
	}
	if r.Pin.Node != "" && !r.PinVoid {
		f.Pin, f.PinnedTo = r.Pin, r.Pin.String()
	}
	return f
}

// Describe converts a stored forwarded port to its API type, without looking up the target container.
func Describe(stored ipam.PortForward) api.PortForward {
	return describe(forwards.Route{PortForward: stored})
}

// Planned is the inverse of Describe for a port that is being added.
func Planned(f api.PortForward) ipam.PortForward {
	planned, _ := parseForward(f.Node, f.Listen(), f.Destination()) // The target does not depend on a malformed port.
	planned.Network, planned.Target, planned.Pin = f.Network, f.Target, f.Pin
	return planned
}

// Is reports whether f and stored describe the same forwarded port.
func Is(f api.PortForward, stored ipam.PortForward) bool {
	return samePort(f, Describe(stored))
}

func samePort(a, b api.PortForward) bool {
	return a.Node == b.Node && a.PublishedPort == b.PublishedPort
}

// problem converts a node's finding about a port to an API finding. It returns nil for the zero finding.
func problem(f api.PortForward, node string, found cause.Finding) *api.CheckFinding {
	if found.Code == "" {
		return nil
	}
	out := apifinding.ForReport(found)
	out.Node, out.Subject, out.Origin = node, f.Node+":"+f.Listen(), found.Subject
	out.Mend = hint.Checked(out.Mend)
	return &out
}
