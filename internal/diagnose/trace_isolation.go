package diagnose

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/engine/docker/plainnet"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// maxMembersNamed is the maximum number of a network's members that a message lists.
const maxMembersNamed = 5

// isolatedEnds are the two ends of a trace that the isolation of networks has stopped.
type isolatedEnds struct {
	from, to               traceEnd
	fromNetwork, toNetwork string        // toNetwork is empty if the destination is a host or outside the cluster
	port                   uint16        // the TCP port that the user has typed, or 0
	listener               *api.TraceHop // the destination's trace.AnyListener; set only if port is 0
	// onServer is the prefix of a command that only servers may run. It is empty if the source's node is a server.
	onServer string
}

// isolationOf evaluates the isolation of networks for a connection that a local container opens. The replies need no
// evaluation. The result is zero if the connection stays in its network, or leaves a network that has a way out.
func isolationOf(plan networks.Plan, f *trace.Facts) trace.Policy {
	isFromContainer := f.Local.Kind == api.TraceContainer && !f.Answering
	isToOwnHost := f.Remote.Kind == api.TraceHost && f.SameNode
	if len(plan.Networks) < 2 || !isFromContainer || isToOwnHost {
		return trace.Policy{}
	}
	to := f.Remote.Address
	if f.Remote.Kind == api.TraceHost || to.Is6() {
		to = netip.Addr{} // All addresses of a node count as outside the networks.
	}
	v, err := plan.Wall(f.Local.Address, to, f.Port)
	switch {
	case err != nil, v.Reason == netsetup.SameNetwork, v.Reason == netsetup.WayOut:
		return trace.Policy{}
	case v.Reason == netsetup.NotGranted:
		return trace.Policy{Rule: v.String(), Fix: cause.Fix{Text: grantFix(v.From, v.To, f.Port)}}
	case v.Reason == netsetup.NoWayOut:
		return trace.Policy{Rule: v.String(), Fix: cause.Fix{Text: egressFix(v.From)}}
	}
	return trace.Policy{Rule: v.String()}
}

// withIsolationFix gives a trace between isolated networks the narrowest fix, and says what else that fix opens. from
// and to are the ends with their IPv4 addresses.
func (w *tracing) withIsolationFix(ctx context.Context, names nameTable, t api.Trace, from, to traceEnd) api.Trace {
	if !trace.IsIsolated(t) {
		return t
	}
	ends := isolatedEnds{from: from, to: to, port: w.port}
	w.p.View(func(s *ipam.State) { ends.onServer = onServer(s, from.nodeID) })
	source, _ := w.p.networkOf(from.Address)
	ends.fromNetwork = source.Name
	if to.Kind == api.TraceContainer {
		destination, _ := w.p.networkOf(to.Address)
		ends.toNetwork = destination.Name
	}
	if ends.toNetwork != "" && w.port == 0 {
		_, spec := w.specs()
		side, _ := w.ask(ctx, w.to, spec) // Without an answer, the fix asks the user for the port.
		ends.listener = side.Port
	}
	note, fix := names.isolationFix(ends)
	return trace.WithIsolationFix(t, note, fix)
}

// onServer returns "on node NAME: " for one of the cluster's servers, or "" if the given node is a server itself.
func onServer(s *ipam.State, node ipam.NodeID) (prefix string) {
	if name := serverFor(s, node); name != "" {
		return "on node " + name + ": "
	}
	return ""
}

// serverFor returns the name of the first node with the role server, or "" if the given node has that role itself.
func serverFor(s *ipam.State, node ipam.NodeID) (name string) {
	for m := range s.Nodes() {
		switch {
		case m.Removed || m.Role != ipam.RoleServer:
		case m.ID == node:
			return ""
		case name == "":
			name = m.Name
		}
	}
	return name
}

// isolationFix returns a note for the user, and the fix.
func (t nameTable) isolationFix(e isolatedEnds) (note, fix string) {
	if e.toNetwork == "" {
		note = fmt.Sprintf("the fix lets all of network %s connect to the outside (%s)", e.fromNetwork, t.otherMembers(e.fromNetwork, e.from))
		return note, e.onServer + egressFix(e.fromNetwork)
	}
	if network := plainnet.Shared(t.networksOf(e.from), t.networksOf(e.to)); network != "" {
		return t.sharedNetworkFix(e, network)
	}
	port := e.port
	if l := e.listener; l != nil {
		port, _ = parseTCPPort(l.Subject) // The port is 0 after an error.
		if l.State != api.TraceOK {
			return l.Detail, "trace the port that the client needs, as in: " + traceCommand(e.from.Address, e.to.Address, port)
		}
	}
	note = fmt.Sprintf("the grant lets every member of network %s (%s) reach this port of every member of network %s (%s)",
		e.fromNetwork, t.otherMembers(e.fromNetwork, e.from), e.toNetwork, t.otherMembers(e.toNetwork, e.to))
	return note, e.onServer + grantFix(e.fromNetwork, e.toNetwork, port)
}

func egressFix(network string) string { return "stellar network set " + network + " --internal=false" }

// grantFix returns the command that grants one TCP port. If the port is 0, the user must fill it in.
func grantFix(from, to string, port uint16) string {
	if port == 0 {
		return fmt.Sprintf("with the protocol and the port that the client needs: stellar network allow %s %s --port tcp/PORT", from, to)
	}
	return fmt.Sprintf("stellar network allow %s %s --port tcp/%d", from, to, port)
}

// sharedNetworkFix is the fix for two containers that need no grant, because both belong to the given network.
func (t nameTable) sharedNetworkFix(e isolatedEnds, network string) (note, fix string) {
	for _, end := range []traceEnd{e.from, e.to} {
		if !t.addressIn(network, end).IsValid() {
			return fmt.Sprintf("both containers belong to network %s, but %s has no working address there", network, end.shown()), "on node " + end.Node + ": stellar check"
		}
	}
	from, to := t.addressIn(network, e.from), t.addressIn(network, e.to)
	return fmt.Sprintf("both containers are in network %s, and need no grant there", network),
		fmt.Sprintf("let the client use the destination's name in network %s; to test that path: %s", network, traceCommand(from, to, e.port))
}

func traceCommand(from, to netip.Addr, port uint16) string {
	if port == 0 {
		return fmt.Sprintf("stellar trace %s %s", from, to)
	}
	return fmt.Sprintf("stellar trace %s %s", from, netip.AddrPortFrom(to, port))
}

// isEnd reports whether an entry is one of an end's endpoints, or the client at that end.
func (e entry) isEnd(end traceEnd) bool {
	if e.isClient {
		return e.address == end.Address
	}
	return e.node == end.nodeID && e.ref.Namespace == end.Namespace && e.ref.Container == end.Container
}

// networksOf returns the networks that an end belongs to, even if it has no address in them.
func (t nameTable) networksOf(end traceEnd) (networks []string) {
	for _, p := range slices.Concat(t.endpoints, t.clients) {
		if p.isEnd(end) && p.network != "" {
			networks = append(networks, p.network)
		}
	}
	if end.service != nil {
		networks = append(networks, end.service.Networks...)
	}
	return networks
}

// addressIn returns an end's working address in a network, or the zero address.
func (t nameTable) addressIn(network string, end traceEnd) netip.Addr {
	for _, p := range slices.Concat(t.endpoints, t.clients) {
		if p.isEnd(end) && p.network == network && p.down == "" {
			return p.address
		}
	}
	return netip.Addr{}
}

// otherMembers names the containers and clients of a network besides one end.
func (t nameTable) otherMembers(network string, end traceEnd) string {
	var names []string
	for _, p := range slices.Concat(t.endpoints, t.clients) {
		if p.network == network && !p.isEnd(end) {
			names = append(names, p.shortName()+" on "+t.nodeName(p.node))
		}
	}
	if len(names) == 0 {
		return "no other member so far"
	}
	slices.Sort(names)
	return "also " + listNames(slices.Compact(names))
}

// listNames joins the first few names, and counts the others.
func listNames(names []string) string {
	if more := len(names) - maxMembersNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxMembersNamed], ", "), more)
	}
	return strings.Join(names, ", ")
}
