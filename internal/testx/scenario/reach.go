package scenario

import (
	"fmt"
	"slices"
)

// Verdict states whether a path must work, according to the manual.
type Verdict int

const (
	Unspecified Verdict = iota // it may work or not
	Allowed                    // it must work
	Forbidden                  // no packet may arrive
)

// SourceKind is the kind of sender of a probe.
type SourceKind string

const (
	FromContainer SourceKind = "container"
	FromHost      SourceKind = "host"
	FromNeighbor  SourceKind = "neighbor" // a private machine on a node's second link
	FromGuest     SourceKind = "guest"    // a container on the default bridge of a node's Docker
	FromLaptop    SourceKind = "laptop"
	FromInternet  SourceKind = "stranger" // a public machine, with routes to the containers of Public nodes
)

// Source identifies the sender of a probe. Index is a container's index, the laptop's ID, or the node's index for a
// host, neighbor or guest.
type Source struct {
	Kind  SourceKind
	Index int
}

// Address is the kind of address that a probe is sent to.
type Address string

const (
	AtContainer Address = "address"
	// AtLAN, AtPublic, AtSecondLink and AtLoopback are addresses of the container's node.
	AtLAN        Address = "LAN address"
	AtPublic     Address = "public address"
	AtSecondLink Address = "second link"
	AtLoopback   Address = "loopback"
	AtInternet   Address = "internet" // a server outside the cluster
)

// Path is one connection that can be probed.
type Path struct {
	From  Source
	To    int // the container, except with AtInternet
	At    Address
	Proto string // tcp or udp
	Port  int
	// Network selects the network of the container's address, if At is AtContainer.
	Network int
	IPv6    bool
	// Forwarded is true if the path goes to World.Forward. At is then an address of the listening node.
	Forwarded bool
}

// NodeOf returns the node that a source runs on or is connected to, or -1 for FromInternet.
func (w *World) NodeOf(s Source) int {
	switch s.Kind {
	case FromContainer:
		return w.Containers[s.Index].Node
	case FromLaptop:
		return w.Laptop.Via
	case FromInternet:
		return -1
	}
	return s.Index
}

// networksOf returns the networks of a source. A laptop belongs to `default` (sites.md).
func (w *World) networksOf(s Source) []int {
	if s.Kind == FromContainer {
		return w.Containers[s.Index].Networks
	}
	return []int{0}
}

// internal reports whether all networks of a source are internal.
func (w *World) internal(s Source) bool {
	return !slices.ContainsFunc(w.networksOf(s), func(n int) bool { return !w.Networks[n].Internal })
}

// via returns the network from which a source sends to the destination network. That is the destination itself if the
// source is in it, and otherwise the source's first network with a matching grant (containers.md, "Several networks"). It
// returns -1 if neither exists.
func (w *World) via(from Source, to int, s Settings) int {
	own := w.networksOf(from)
	if slices.Contains(own, to) {
		return to
	}
	for _, n := range own {
		if slices.ContainsFunc(s.Grants, func(g Grant) bool { return g.From == n && g.To == to }) {
			return n
		}
	}
	return -1
}

// SourceNetwork returns the network whose address the sending container uses on an allowed path.
func (w *World) SourceNetwork(p Path) int { return w.via(p.From, p.Network, w.Settings) }

func (w *World) sources() []Source {
	out := []Source{{Kind: FromInternet}}
	if w.Laptop.ID != 0 {
		out = append(out, Source{FromLaptop, w.Laptop.ID})
	}
	for i, c := range w.realContainers() {
		if w.On(c.Node) {
			out = append(out, Source{FromContainer, i})
		}
	}
	for _, n := range w.Members(w.On) {
		out = append(out, Source{FromHost, n})
		if w.Nodes[n].SecondLink {
			out = append(out, Source{FromNeighbor, n})
		}
		if w.HasBridges(n) {
			out = append(out, Source{FromGuest, n})
		}
	}
	return out
}

// Paths returns every path whose source is up and has a route, in both families.
func (w *World) Paths() []Path {
	out := w.pathsIPv4()
	for _, p := range out {
		p.IPv6 = true
		if w.routesIPv6(p) {
			out = append(out, p)
		}
	}
	return out
}

// routesIPv6 reports whether a path's source has an IPv6 route and its target has an IPv6 address. While the cluster's
// IPv6 is off, only paths to host ports qualify.
func (w *World) routesIPv6(p Path) bool {
	online := func(node int) bool { return node < 0 || w.Sites[w.Nodes[node].Site].IPv6 }
	from, to := w.NodeOf(p.From), w.Host(p)
	usesBridge := w.Bridged(p.From) || p.At == AtContainer && w.Containers[p.To].Client == DockerBridge
	bypassesBridge := w.ConnectsBridges && p.At == AtContainer // Stellar's interface has IPv6, and Docker's does not.
	switch {
	case p.From.Kind == FromGuest, usesBridge && !bypassesBridge, p.At == AtContainer && w.IsExternal(p.To):
		return false
	case p.From.Kind == FromLaptop, !w.IPv6 && (p.From.Kind == FromContainer || p.At == AtContainer):
		return false
	case p.At == AtInternet:
		return online(from)
	case p.At == AtLAN, p.At == AtPublic, p.From.Kind == FromInternet:
		return online(from) && online(to)
	}
	return true
}

func (w *World) pathsIPv4() (out []Path) {
	for _, from := range w.sources() {
		if from.Kind == FromContainer || from.Kind == FromGuest {
			out = append(out, Path{From: from, At: AtInternet, Proto: "tcp", Port: FirstPort}, Path{From: from, At: AtInternet, Proto: "udp", Port: FirstPort})
		}
		out = append(out, w.forwardedPaths(from)...)
		for to, c := range w.Containers {
			if !w.Nodes[c.Node].Member || from == (Source{FromContainer, to}) {
				continue
			}
			add := func(at Address, proto string, port, network int) {
				out = append(out, Path{From: from, To: to, At: at, Proto: proto, Port: port, Network: network})
			}
			if (from.Kind != FromInternet || w.Kind(c.Node) == Public) && (from.Kind != FromNeighbor || from.Index == c.Node) {
				for _, n := range c.Networks {
					add(AtContainer, "tcp", FirstPort, n)
					add(AtContainer, "udp", FirstPort, n)
					add(AtContainer, "udp", SecondPort, n)
				}
			}
			for _, at := range w.hostAddresses(from, c) {
				switch c.Publish {
				case PortUDP:
					add(at, "udp", c.HostPort, 0)
				case PortRange:
					add(at, "tcp", c.HostPort, 0)
					add(at, "tcp", c.HostPort+1, 0)
				default:
					add(at, "tcp", c.HostPort, 0)
				}
			}
		}
	}
	return out
}

// hostAddresses returns the host addresses at which a source can try to reach c's published port.
func (w *World) hostAddresses(from Source, c Container) []Address {
	node := w.NodeOf(from)
	switch {
	case c.Publish == "" || from.Kind == FromLaptop || from.Kind == FromGuest:
	case w.Bridged(from) && w.internal(from): // Docker gives such a container no route.
	case from.Kind == FromNeighbor:
		if node == c.Node {
			return []Address{AtSecondLink}
		}
	case from.Kind == FromHost && node == c.Node && c.Publish == PortLoopback:
		return []Address{AtLoopback, AtLAN}
	case node >= 0 && w.SameSite(node, c.Node):
		return []Address{AtLAN}
	case w.Dialable(c.Node):
		return []Address{AtPublic}
	}
	return nil
}

// Reach returns the verdict for a path. A fault never makes a forbidden path allowed.
func (w *World) Reach(p Path) Verdict {
	if w.Old && (p.From.Kind != FromContainer || p.At != AtContainer) {
		return Unspecified
	}
	// The container currently has no address in this network.
	if p.At == AtContainer && !slices.Contains(w.Containers[p.To].Networks, p.Network) {
		return Unspecified
	}
	if p.At == AtContainer && w.missedChanges(w.NodeOf(p.From)) && w.via(p.From, p.Network, w.Fault.Before) != w.SourceNetwork(p) {
		return Unspecified
	}
	v := w.permits(p, w.Settings)
	mayUseOldSettings := w.missedChanges(w.NodeOf(p.From), w.Containers[p.To].Node, w.Host(p)) && w.permits(p, w.Fault.Before) != v
	if mayUseOldSettings || v == Allowed && !w.up(p) {
		return Unspecified
	}
	if v == Allowed {
		return w.restrictByExit(p)
	}
	return v
}

// missedChanges reports whether one of the nodes may still have the settings from before the fault.
func (w *World) missedChanges(nodes ...int) bool {
	return slices.ContainsFunc(nodes, func(n int) bool { return n >= 0 && w.cutOff(n) })
}

func verdict(allowed bool) Verdict {
	if allowed {
		return Allowed
	}
	return Forbidden
}

// permits implements the table in security.md, "Who can reach a container".
func (w *World) permits(p Path, s Settings) Verdict {
	if p.IPv6 && !s.IPv6 {
		return Forbidden
	}
	if p.At == AtInternet && p.From.Kind == FromGuest && w.Nodes[p.From.Index].Firewall {
		return Unspecified // the firewall needs a rule for Docker
	}
	if p.At == AtInternet {
		return verdict(!w.internal(p.From))
	}
	if w.isUnlisted(p) {
		return Forbidden
	}
	if p.Forwarded {
		return w.permitsForwarded(p, s)
	}
	if p.At != AtContainer {
		return w.permitsPort(p, w.Containers[p.To])
	}
	c, kind := w.Containers[p.To], p.From.Kind
	if w.leavesByDocker(p, s) {
		kind = FromGuest
	}
	switch kind {
	case FromHost:
		return Allowed
	case FromGuest: // See "Docker's other containers" in security.md.
		allow := s.Networks[p.Network].AllowFrom
		// In a cluster with guests, each named network belongs to a project, or has connected or managed Docker networks.
		carriesDocker := p.Network != 0
		if allow == "none" || allow == "private" && carriesDocker {
			return Forbidden
		}
		return Unspecified // Docker's rules decide
	case FromInternet, FromNeighbor:
		if p.IPv6 { // IPv6 admits only replies and published ports from outside (ipv6.md).
			return Forbidden
		}
		allow := s.Networks[p.Network].AllowFrom
		v := verdict(allow == "any" || allow == "private" && p.From.Kind == FromNeighbor)
		if v == Allowed && w.Nodes[c.Node].Firewall {
			return Unspecified // the firewall needs a rule for this source
		}
		return v
	case FromLaptop:
		if s.Laptop.Removed {
			return Forbidden
		}
	}
	from, port := w.via(p.From, p.Network, s), fmt.Sprintf("%s/%d", p.Proto, p.Port)
	return verdict(from == p.Network || slices.Contains(s.Grants, Grant{from, p.Network, ""}) || slices.Contains(s.Grants, Grant{from, p.Network, port}))
}

// permitsPort implements the rules in ports.md, "Which port leads where".
func (w *World) permitsPort(p Path, c Container) Verdict {
	local := w.NodeOf(p.From) == c.Node
	switch {
	case p.IPv6 && (c.Publish == PortLoopback || c.Publish == PortAddress): // A port published on an IPv4 address does not serve IPv6.
		return Forbidden
	case c.Publish == PortLoopback:
		return verdict(p.At == AtLoopback)
	case c.Publish == PortAddress:
		return verdict(p.At == AtSecondLink)
	case w.internal(p.From) && !local: // An internal container reaches only its own node (networks.md).
		return Forbidden
	case c.Publish == PortPrivate: // A container on another node connects from that node's address.
		return verdict(local || !p.IPv6 && p.At == AtLAN && w.Kind(c.Node) == Home)
	}
	return Allowed
}

// up reports whether all machines and links along a path are working.
func (w *World) up(p Path) bool {
	from, to := w.NodeOf(p.From), w.Host(p)
	online := func(n int) bool {
		return n < 0 || w.On(n) && !w.suffers(n, LineDown) && (p.Proto != "udp" || !w.suffers(n, BlockUDP))
	}
	switch {
	case p.Forwarded && !w.up(w.transit()):
		return false
	case p.At == AtInternet:
		return online(from)
	case p.At == AtPublic || p.From.Kind == FromInternet:
		return online(from) && online(to)
	case p.At != AtContainer:
		return w.On(to)
	case p.From.Kind == FromLaptop && !w.laptopOnline():
		return false
	}
	return w.linked(from, to)
}

func (w *World) laptopOnline() bool {
	via := w.Laptop.Via
	return !w.Laptop.Removed && w.On(via) && !w.Nodes[via].Unsynced && !w.suffers(via, LineDown, BlockUDP)
}

// DescribePath returns a readable description of a path.
func (w *World) DescribePath(p Path) string {
	proto := p.Proto
	if p.IPv6 {
		proto += "6"
	}
	if p.At == AtInternet {
		return fmt.Sprintf("%s to the internet, %s", w.describeSource(p.From), proto)
	}
	at := string(p.At)
	if p.Forwarded {
		at += " of node " + w.Nodes[w.Forward.Node].Name
	}
	if p.At == AtContainer {
		at += " in " + w.Networks[p.Network].Name
	}
	return fmt.Sprintf("%s to %s at %s, %s/%d", w.describeSource(p.From), w.Containers[p.To].Name, at, proto, p.Port)
}

func (w *World) describeSource(s Source) string {
	switch s.Kind {
	case FromContainer:
		return w.Containers[s.Index].Name
	case FromHost, FromNeighbor, FromGuest:
		return string(s.Kind) + " " + w.Nodes[s.Index].Name
	}
	return string(s.Kind)
}
