package portadmin

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/externalcheck"
)

// probeTimeout lets a probe repeat its SYN once.
const probeTimeout = 1500 * time.Millisecond

// inspection checks one forwarded port for problems that are visible on this node.
type inspection struct {
	*Parts
	route    forwards.Route
	listener forwards.Machine
	query    api.PortForwardQuery
	node     string                  // this node's name
	firewall func() firewall.Ruleset // reads this node's rules once for all ports
}

// inspectLocally returns the forwarded ports that involve this node, each with its first local problem.
func (b *Backend) inspectLocally(ctx context.Context, p *Parts, q api.PortForwardQuery) []api.PortForward {
	all, d := p.Forwards.Routes()
	out := make([]api.PortForward, len(all))
	rules := sync.OnceValue(func() firewall.Ruleset {
		rules, _ := b.Firewall(ctx) // `stellar check` names the rules that cannot be read
		return rules
	})
	var tasks sync.WaitGroup
	for i, r := range all {
		tasks.Go(func() {
			listens, hasContainer := r.Node == b.Name, r.Machine.ID == b.ID
			if r.Problem.Code != "" {
				r.Problem = b.withFix(ctx, p, r)
			}
			in := inspection{Parts: p, route: r, listener: d.ByName(r.Node), query: q, node: b.Name, firewall: rules}
			out[i] = describe(r)
			out[i].Problem = problem(out[i], b.Name, in.run(ctx, listens, hasContainer))
		})
	}
	tasks.Wait()
	return out
}

// withFix returns the problem of a route with the commands that open a closed port.
func (b *Backend) withFix(ctx context.Context, p *Parts, r forwards.Route) (found cause.Finding) {
	start := ""
	if r.Machine.ID == "" && r.Pin.Node == b.Name && !r.Pin.External {
		ctx, cancel := context.WithTimeout(ctx, askTimeout/2)
		defer cancel()
		start = findStartCommand(ctx, p, r.Pin)
	}
	readCluster(p, func(c cluster) { found = c.withFix(r, start) })
	return found
}

// run performs the checks that apply to this node, in the order of the packet's path, and returns the first problem.
func (in inspection) run(ctx context.Context, listens, hasContainer bool) (found cause.Finding) {
	for _, step := range []struct {
		applies  bool
		severity cause.Severity
		find     func(context.Context) cause.Finding
	}{
		{true, cause.Error, in.setupProblem},
		{listens && in.query.Client.IsValid(), cause.Error, in.listenerAdmits},
		{!listens, cause.Error, in.targetAdmits},
		{hasContainer, cause.Error, in.targetListens},
		{hasContainer && in.query.Probe, cause.Error, in.externalService},
		{listens && in.query.Probe, cause.Error, in.probeTarget},
		{listens && in.query.Probe, cause.Error, in.listenerFirewall},
		{!listens && in.query.Probe, cause.Error, in.targetFirewall},
		{listens, cause.Warning, in.portConflict},
		{!listens && in.query.Probe, cause.Warning, in.probeFromOutside},
	} {
		if !step.applies {
			continue
		}
		found = step.find(ctx)
		if found.Code != "" {
			found.Severity = step.severity
			return found
		}
	}
	return found
}

func finding(code, fix, format string, args ...any) cause.Finding {
	return cause.Finding{Code: code, Message: fmt.Sprintf(format, args...), Mend: fix}
}

// setupProblem returns the problem, if any, that kept the port's NAT rules from being installed.
func (in inspection) setupProblem(context.Context) cause.Finding {
	kernel := in.Net.PortForwards()
	var err error
	if kernel.Spec.Empty() {
		err = kernel.Err
	} else if in.route.Target.Addr.IsValid() {
		err = kernel.Host.RouteError(kernel.Spec, in.route.Target)
	}
	if err != nil {
		return finding(cause.PortForward, "the agent's log shows the details; the kernel needs conntrack labels and policy routing", "%v", err)
	}
	return in.route.Problem
}

// isInsideCluster reports whether a client is a container or a node. The listening node applies source NAT to such
// clients.
func (in inspection) isInsideCluster(client netip.Addr) bool {
	kernel := in.Net.PortForwards()
	isNode := slices.Contains(kernel.Spec.Members, client) || client == in.route.Machine.Link
	return isNode || slices.ContainsFunc(kernel.Host.Cluster, func(p netip.Prefix) bool { return p.Contains(client) })
}

func (in inspection) listenerAdmits(context.Context) cause.Finding {
	r, client := in.route, in.query.Client
	needsLocalClient := r.Address.IsLoopback() && !client.IsLoopback()
	needsPrivateClient := r.Private && !publish.IsPrivate(client)
	if needsLocalClient || needsPrivateClient {
		return finding(cause.AllowFrom, in.reopenFix(), "the port is not open to %s: its reach is %s", client, forwards.Range(r.PortForward).Reach())
	}
	return in.allowListAdmits()
}

func (in inspection) targetAdmits(context.Context) cause.Finding {
	r, kernel, client := in.route, in.Net.PortForwards(), in.query.Client
	inside := in.isInsideCluster(client)
	isExternalIPv4 := client.Is4() && !client.IsLoopback() && !inside
	switch {
	case !kernel.Host.Reaches(kernel.Spec, r.Target):
		return finding(cause.PortSilent, "on node "+r.Machine.Name+": stellar check",
			"node %s has no route or no MAC address of node %s, or has the ports of %d other nodes", r.Machine.Name, r.Node, portforward.MaxListeners)
	case isExternalIPv4 && !kernel.Host.Admits(kernel.Spec, r.Target, client):
		return finding(cause.AllowFrom, "connect from another address, or give one of the two networks another range",
			"node %s refuses clients with the address %s, which belongs to its own LAN", r.Machine.Name, client)
	}
	return cause.Finding{}
}

// externalService follows the port to the device or the program of the host, if its target is an external service.
func (in inspection) externalService(ctx context.Context) cause.Finding {
	r := in.route
	name, isExternal := externalName(r.Container.Owner)
	s, exists := in.External.Lookup(name)
	if !isExternal || !exists {
		return cause.Finding{}
	}
	ports := external.PortRange{Protocol: r.Protocol, First: r.TargetPort, Last: r.TargetPort + uint16(forwards.Range(r.PortForward).Count) - 1}
	found := externalcheck.Inspector{External: in.External, Directory: in.Directory, Node: in.node, Firewall: in.firewall}.Inspect(ctx, s, external.Ports{ports})
	if len(found) == 0 {
		return cause.Finding{}
	}
	return found[0]
}

// portConflict returns a finding if a program, container or NAT rule also uses the forwarded host port. The port was
// free when the forward was added, but something may have taken it since.
func (in inspection) portConflict(ctx context.Context) cause.Finding {
	if holder, _ := holderOf(ctx, in.Parts, in.route.PortForward); holder != "" { // An error is treated as no conflict.
		fix := forwards.RemovalCommand(in.route.PortForward) + "; you can then forward another port to " + in.route.PortForward.Target
		return finding(cause.PortShadowed, fix, "%s, but the clients go to %s", holder, in.route.PortForward.Target)
	}
	return cause.Finding{}
}

// probeTarget runs on the listening node. It first dials the forwarded port locally, and then dials the container's
// node along the path that external clients take. For a port range, a refused connection counts as success.
func (in inspection) probeTarget(ctx context.Context) cause.Finding {
	r := in.route
	if r.Protocol != unix.IPPROTO_TCP {
		return cause.Finding{}
	}
	local := netip.AddrPortFrom(cmp.Or(r.Address, netip.AddrFrom4([4]byte{127, 0, 0, 1})), r.Port)
	result := probe.Host().Send(ctx, synProbe(local))
	if source := r.ProbeSource(in.listener); result.OK() && source.IsValid() {
		result = probe.Host().From(source).Send(ctx, synProbe(netip.AddrPortFrom(r.Machine.Transit, r.TransitPort)))
	}
	if result.OK() || result.Outcome == probe.Refused && r.Count > 1 {
		return cause.Finding{}
	}
	return finding(cause.PortSilent, "on node "+r.Machine.Name+": stellar check", "a probe from node %s to %s on node %s fails: %v", r.Node, r.PortForward.Target, r.Machine.Name, result.Err)
}

// probeFromOutside checks whether a hosting provider's firewall blocks the forwarded port. It runs on the target
// container's node. Like an external client, it dials the public address of the node that listens on the port.
//
// A port with an allow-list drops this probe. Admitting the node's public address would also admit the strangers behind
// a carrier's NAT, so such a port gets only the probes of probeTarget, which take the path between the two nodes.
func (in inspection) probeFromOutside(ctx context.Context) cause.Finding {
	r := in.route
	isRestricted := r.Private || r.Address.IsValid() || r.AllowFrom != ""
	if r.Protocol != unix.IPPROTO_TCP || isRestricted || !in.listener.Public.Is4() {
		return cause.Finding{}
	}
	at := netip.AddrPortFrom(in.listener.Public, r.Port)
	if result := probe.Host().Send(ctx, synProbe(at)); result.IsLost() {
		return finding(cause.PortSilent, fmt.Sprintf("open port %d/tcp in the firewall of the provider of node %s; then there: stellar check", r.Port, r.Node),
			"a probe from node %s to %s fails: %v", r.Machine.Name, at, result.Err)
	}
	return cause.Finding{}
}

// synProbe returns a probe whose connection the listening program never sees.
func synProbe(target netip.AddrPort) probe.TCP {
	return probe.TCP{Target: target, Timeout: probeTimeout, Mode: probe.SYNOnly}
}
