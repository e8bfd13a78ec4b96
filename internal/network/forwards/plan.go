package forwards

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// Route describes the destination of a forwarded port, as seen by the listening node or by the container's node.
type Route struct {
	ipam.PortForward
	Container Container // the chosen target container; zero if none runs
	Machine   Machine   // the machine that runs Container
	Path      routes.Path
	Problem   cause.Finding // why the port cannot work; zero if no problem is known
	// Standby is true if this port is an inactive spare: another node already forwards the same traffic to the same
	// container. The two nodes cannot both be active, because a machine accepts external clients from only one
	// WireGuard peer.
	Standby bool
	// HidesClients is true if Container sees a private address in place of each client's, or would if the port were
	// masqueraded. Another node than the container's knows that only of an external service.
	HidesClients bool
	// Target is the kernel configuration for the container's node. It is zero on the listening node.
	Target portforward.Target
}

// Planner turns a Directory into one node's Spec. It is pure.
type Planner struct {
	Directory
	Self ipam.NodeID
	// Peers holds the paths that this node currently uses to reach other nodes. While a path changes, Peers lags behind
	// the Directory.
	Peers []routes.Peer
	// Monitor returns the results of the probes of the other machines. If it is nil, all machines count as reachable.
	Monitor func() monitor.Snapshot
	// Delivery chooses the address and interface on which a local container receives forwarded packets. The leases
	// parameter lists the container's Stellar addresses. The result's Addr is zero if no usable address is known. If
	// Delivery is nil, packets go to leases[0].
	Delivery func(leases []netip.Addr, protocol uint8) portforward.Delivery
	// Endpoints returns this node's attached endpoints. It may be nil.
	Endpoints func() []directory.Endpoint
	// Last is the currently applied Spec. The Planner uses it to break ties: among equally good containers, a port
	// keeps its current destination.
	Last portforward.Spec
}

// Plan returns this node's kernel configuration. It also returns a Route for each forwarded port that involves this
// node, either as the listening node or as a container's host.
func (p Planner) Plan() (spec portforward.Spec, all []Route) {
	self := p.ByID(p.Self)
	for _, f := range p.Ports {
		if f.Node == self.Name {
			l, r := p.planListener(f)
			spec.Listeners, spec.Public, all = append(spec.Listeners, l), self.InternetAddress(), append(all, r)
		} else if r, ok := p.planTarget(f, p.ByName(f.Node)); ok {
			all = append(all, r)
			if r.Target.Addr.IsValid() {
				spec.Targets = append(spec.Targets, r.Target)
			}
		}
	}
	for _, m := range p.Machines {
		for _, a := range slices.Compact([]netip.Addr{m.Link, m.Public}) {
			if m.ID != p.Self && a.Is4() && len(spec.Listeners)+len(spec.Targets) > 0 {
				spec.Members = append(spec.Members, a)
			}
		}
	}
	return spec, all
}

// candidate is a possible target container for a forwarded port.
type candidate struct {
	Route
	to       netip.AddrPort       // the address and port to forward to; zero if the container is unusable
	delivery portforward.Delivery // zero if the container is on another node
	rank     zone.Rank            // the lowest is the best
}

// rankUnusable is the rank of a container that cannot receive the forwarded traffic.
const rankUnusable = zone.RankDead + 1

// candidates ranks the target containers of f, best first. It skips a container if keep returns false.
//
// In a tie the pinned container wins, and then the port's current destination address.
func (p Planner) candidates(f ipam.PortForward, keep func(Container) bool) (all []candidate) {
	for _, c := range p.Containers(f) {
		if keep(c) {
			all = append(all, p.candidate(f, c))
		}
	}
	current := p.lastDestination(f).Addr
	slices.SortStableFunc(all, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(a.rank, b.rank),
			trueFirst(f.Pin.IsSame(a.Container.Target), f.Pin.IsSame(b.Container.Target)),
			trueFirst(a.to.Addr() == current, b.to.Addr() == current),
		)
	})
	return all
}

// trueFirst is a comparison that sorts true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func (p Planner) candidate(f ipam.PortForward, c Container) candidate {
	m, listener := p.ByID(c.Node), p.ByName(f.Node)
	out := candidate{Route: Route{PortForward: f, Container: c, Machine: m}, rank: rankUnusable}
	fail := func(fix, format string, args ...any) candidate {
		out.Problem = cause.Finding{Code: cause.PortForward, Message: fmt.Sprintf(format, args...), Mend: fix}
		return out
	}
	if len(c.Leases) == 0 {
		return fail("add the container to a network that is not internal", "%s is only in internal networks", f.Target)
	}
	if m.ID != listener.ID {
		out.Path = p.path(listener, m).Path
		if message, fix := p.pathProblem(f, m, out.Path); message != "" {
			out.Standby = out.Path == routes.Tunnel && p.duplicatesActivePort(f, c)
			if out.Standby {
				message, fix = p.explainStandby(f, m)
			}
			return fail(fix, "%s", message)
		}
	}
	out.to = netip.AddrPortFrom(m.Transit, f.TransitPort)
	if m.ID == p.Self {
		out.delivery.Addr = c.Leases[0]
		if p.Delivery != nil {
			out.delivery = p.Delivery(c.Leases, f.Protocol)
		}
		out.to = netip.AddrPortFrom(out.delivery.Addr, f.TargetPort)
	}
	if !out.to.IsValid() {
		return fail("on node "+m.Name+": stellar ps", "the agent has not found an interface of %s yet", f.Target)
	}
	out.HidesClients = hidesClients(c, out.delivery)
	if out.HidesClients && NeedsMasquerade(f) {
		out.to, out.delivery, out.Problem = netip.AddrPort{}, portforward.Delivery{}, MasqueradeFinding(c.Target)
		return out
	}
	peer := p.peer(m.ID)
	state := zone.MachineStateOf(peer)
	state.Draining = m.Draining
	// DNS omits a replica that fails its readiness probe (the label stellar.io/ready). A forwarded port still uses such
	// a replica as a last resort, because the probe may test a different port.
	out.rank, _ = zone.RankReplica(&c.Host, state)
	if peer.State == monitor.Dead {
		return fail(cause.FixPeer(m.Name), "node %s, which has %s, does not answer", m.Name, f.Target)
	}
	return out
}

// peer returns the results of the probes of another machine, or the zero value if there are none.
func (p Planner) peer(node ipam.NodeID) monitor.Peer {
	if node == p.Self || p.Monitor == nil {
		return monitor.Peer{}
	}
	return p.Monitor().Of(node)
}

// hidesClients reports whether a container sees a private address in place of each client's.
func hidesClients(c Container, delivery portforward.Delivery) bool {
	return c.Target.External || delivery.Masquerade
}

// MasqueradeFinding says why a target gets no public port without --masquerade. It has no fix, which package portadmin adds.
func MasqueradeFinding(t ipam.NameOwner) cause.Finding {
	message := t.String() + " would see a private address in place of each visitor's"
	if !t.External {
		message += ", because its default route bypasses its host, as with macvlan or a VPN"
	}
	return cause.Finding{Code: cause.PortMasquerade, Message: message}
}

// path returns the network path between two machines. Between this node and a known peer, it returns the live entry
// from p.Peers, which includes the MTU. For any other pair, it computes the path from the cluster state.
func (p Planner) path(a, b Machine) routes.Peer {
	if b.ID == p.Self {
		a, b = b, a
	}
	if i := slices.IndexFunc(p.Peers, func(q routes.Peer) bool { return q.Subnet.Contains(b.Transit) && !q.Quarantined }); i >= 0 && a.ID == p.Self {
		return p.Peers[i]
	}
	path, why := routes.Between(a.Side, b.Side, p.Policy)
	return routes.Peer{Path: path, Why: why, Address: b.Link}
}

// pathProblem explains why the port f cannot be forwarded to machine m over the given path, and suggests a fix. Both
// results are "" if the path works.
func (p Planner) pathProblem(f ipam.PortForward, m Machine, path routes.Path) (message, fix string) {
	switch path {
	case routes.Direct:
		return "", ""
	case routes.Tunnel:
		// Only one node can forward to m through the tunnel. Forwarded packets keep the client's source address, and
		// WireGuard accepts each source address from only one peer.
		if first := p.tunnelListener(m); first != f.Node && !f.Address.IsLoopback() {
			if m.Exit != "" {
				return fmt.Sprintf("node %s uses the exit %s, and can get clients through the tunnel only from that node", m.Name, m.Exit),
					fmt.Sprintf("add the port on node %s instead", m.Exit)
			}
			return fmt.Sprintf("node %s already gets the clients of node %s through the tunnel, and can have only one such node", m.Name, first),
				fmt.Sprintf("add the port on node %s instead, or remove that node's ports; `stellar port ls` lists them", first)
		}
		return "", ""
	case routes.Router:
		// Replies are addressed to the client, so a router would not send them back to the forwarding node.
		return fmt.Sprintf("the replies of node %s would pass a router, which cannot send them back to node %s", m.Name, f.Node), "stellar cluster set encrypt=always"
	}
	return fmt.Sprintf("node %s has neither a link nor a tunnel to node %s", f.Node, m.Name), "add the port on a node with a public address; `stellar node ls -o wide` shows the paths"
}

// destination returns a Destination that forwards ports to the first candidate, and lists the remaining usable
// candidates in Others.
func destination(ports publish.Range, all []candidate) portforward.Destination {
	d := portforward.Destination{Ports: ports}
	if len(all) > 0 && all[0].to.IsValid() {
		d.Addr, d.Ports.Container, d.Delivery = all[0].to.Addr(), all[0].to.Port(), all[0].delivery
	}
	for _, c := range all {
		if c.to.IsValid() && c.to.Addr() != d.Addr && !slices.Contains(d.Others, c.to) {
			d.Others = append(d.Others, c.to)
		}
	}
	return d
}

// transitRange returns the ports at which a container's node receives the packets of f.
func transitRange(f ipam.PortForward) publish.Range {
	return publish.Range{Count: int(f.Count), Port: publish.Port{Protocol: f.Protocol, HostPort: f.TransitPort}}
}

// lastDestination returns the destination of f in p.Last, or the zero value.
func (p Planner) lastDestination(f ipam.PortForward) portforward.Destination {
	if f.Node == p.ByID(p.Self).Name {
		if i := slices.IndexFunc(p.Last.Listeners, func(l portforward.Listener) bool { return l.Ports.Overlaps(Range(f).Port) }); i >= 0 {
			return p.Last.Listeners[i].Destination
		}
	} else if i := slices.IndexFunc(p.Last.Targets, func(t portforward.Target) bool { return t.Ports.Overlaps(transitRange(f).Port) }); i >= 0 {
		return p.Last.Targets[i].Destination
	}
	return portforward.Destination{}
}

// explainClosed says why f leads to no container. It has no fix, which package portadmin adds.
func explainClosed(f ipam.PortForward) cause.Finding {
	found := cause.Finding{Code: cause.PortForward}
	switch {
	case f.Pin.Node == "":
		found.Message = "the port is closed, because it has no recorded target"
	case f.PinVoid && f.Pin.External:
		found.Message = fmt.Sprintf("the port is closed, because its target was %s, which has been removed", f.Pin)
	case f.PinVoid:
		found.Message = fmt.Sprintf("the port is closed, because its target was %s, and that node has been removed", f.Pin)
	case f.Pin.External:
		found.Message = fmt.Sprintf("the port is closed, because its target, %s, is missing from network %s", f.Pin, f.Network)
	default:
		found.Message = fmt.Sprintf("the port is closed, because its target, %s, does not run in network %s", f.Pin, f.Network)
	}
	return found
}

// planListener chooses the destination for a port on which this node listens. It returns the port's kernel
// configuration, and a Route that describes the chosen container or the problem.
func (p Planner) planListener(f ipam.PortForward) (l portforward.Listener, r Route) {
	if f.AllowFrom != "" {
		l.Restricted, l.Clients = true, f.AllowFrom.Prefixes()
	}
	all := p.candidates(f, func(Container) bool { return true })
	l.Destination, l.Containers = destination(Range(f), all), p.planContainers(f)
	if len(all) == 0 {
		return l, Route{PortForward: f, Problem: explainClosed(f)}
	}
	for _, c := range all {
		if c.to.IsValid() && c.Machine.ID != p.Self && !slices.Contains(l.Remotes, c.to.Addr()) {
			l.Remotes = append(l.Remotes, c.to.Addr())
		}
	}
	r = all[0].Route
	if r.Path == routes.Direct {
		l.Via = p.path(p.ByID(p.Self), r.Machine).Address
	}
	return l, r
}

// planTarget plans the local delivery for a port on which another node listens. ok is false if the listening node is
// unknown, or if this node has nothing to do with the port. A port that is pinned to this node, and finds no container on
// any node, gets a Route with a Problem.
func (p Planner) planTarget(f ipam.PortForward, listener Machine) (r Route, ok bool) {
	if f.Pin.Node == p.ByID(p.Self).Name && len(p.Containers(f)) == 0 {
		return Route{PortForward: f, Problem: explainClosed(f)}, true
	}
	all := p.candidates(f, func(c Container) bool { return c.Node == p.Self })
	if len(all) == 0 || listener.ID == "" {
		return r, false
	}
	r = all[0].Route
	r.Target = portforward.Target{Destination: destination(transitRange(f), all), From: []netip.Addr{listener.Transit}, HostOnly: f.Address.IsLoopback()}
	path := p.path(p.ByID(p.Self), listener)
	if r.Path == routes.Direct {
		r.Target.Via = path.Address
	} else {
		r.Target.MTU = path.MTU
	}
	if source := r.ProbeSource(listener); source.IsValid() {
		r.Target.From = append(r.Target.From, source)
	}
	if public := listener.InternetAddress(); public.IsValid() && isPublic(f) && !slices.Contains(r.Target.From, public) {
		r.Target.From = append(r.Target.From, public)
	}
	return r, true
}

// ProbeSource returns the source address for a probe that imitates an external client. The result is the listening
// node's LAN address, or zero if the probe cannot use that address.
func (r Route) ProbeSource(listener Machine) netip.Addr {
	if r.Address.IsLoopback() || !listener.Link.Is4() {
		return netip.Addr{}
	}
	// The destination's tunnel admits no source from its own LAN, and any private address could exist on that LAN.
	mayBeOnDestinationLAN := publish.IsPrivate(listener.Link) || listener.Side.LAN == r.Machine.Side.LAN
	if r.Path == routes.Direct || r.Path == routes.Tunnel && !mayBeOnDestinationLAN {
		return listener.Link
	}
	return netip.Addr{}
}
