package scenario

import (
	"fmt"
	"slices"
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

// Address is a kind of address.
type Address string

// These addresses belong to a container.
const (
	AtContainer Address = "address"
	AtDocker    Address = "Docker address" // the address on its interface in a Docker network
)

// These addresses belong to a node. A laptop has AtPublic and AtCluster, and a neighbor has AtSecondLink.
const (
	AtLAN        Address = "LAN address"
	AtPublic     Address = "public address"
	AtSecondLink Address = "second link"
	AtLoopback   Address = "loopback"
	AtCluster    Address = "cluster address"    // the first address of its subnet in `default`
	AtLinkLocal  Address = "link-local gateway" // 169.254.1.1
	AtBridge     Address = "Docker bridge"      // the gateway of a Docker network; network 0 stands for docker0
	AtGateway    Address = "gateway"            // any of the last three; only an Origin has it
	AtAny        Address = "any address"        // a gateway, or the address of an uplink; only an Origin has it
	AtTransit    Address = "transit address"    // only an Origin has it
)

// AtInternet is the address of a server outside the cluster.
const AtInternet Address = "internet"

// Path is one connection that can be probed.
type Path struct {
	From  Source
	To    int // the container, except with AtInternet or Program
	At    Address
	Proto string // tcp or udp
	Port  int
	// Network selects the address, if At is AtContainer or AtBridge.
	Network int
	IPv6    bool
	// Forwarded is true if the path goes to a forwarded port. At is then an address of the listening node.
	Forwarded bool
	// Program is set if the path ends outside Stellar's networks: on a host, a neighbor or a laptop, or in a guest.
	Program Source
}

// Host returns the node to which a path's packets are sent: the listener of a forwarded port, or the destination's node.
func (w *World) Host(p Path) int {
	switch {
	case p.Forwarded:
		return w.ForwardOf(p, w.Settings).Node
	case p.Program.Kind != "":
		return w.NodeOf(p.Program)
	}
	return w.Containers[p.To].Node
}

// TargetPort returns the port at which a path's packets reach their destination.
func (w *World) TargetPort(p Path) int {
	switch {
	case p.Forwarded:
		return FirstPort + p.Port - w.ForwardOf(p, w.Settings).Port
	case p.Program.Kind == FromGuest:
		return FirstPort
	case p.At == AtContainer, p.At == AtInternet, p.Program.Kind != "":
		return p.Port
	}
	return FirstPort + p.Port - w.Containers[p.To].HostPort
}

// TargetName returns the name of a path's destination.
func (w *World) TargetName(p Path) string {
	switch {
	case p.At == AtInternet:
		return string(AtInternet)
	case p.Program.Kind != "":
		return w.DescribeSource(p.Program)
	}
	return w.Containers[p.To].Name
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

// networksOf returns the networks of a source. A laptop belongs to `default` (security.md).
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
// source is in it, and otherwise the source's first network with a matching grant (internals/containers.md). It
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

// Paths returns the paths that a random scenario probes, in both families. Their sources are up and have a route.
func (w *World) Paths() []Path { return w.inBothFamilies(w.pathsIPv4()) }

func (w *World) inBothFamilies(paths []Path) []Path {
	for _, p := range paths {
		p.IPv6 = true
		if w.routesIPv6(p) {
			paths = append(paths, p)
		}
	}
	return paths
}

// routesIPv6 reports whether a path's source has an IPv6 route and its target has an IPv6 address. While the cluster's
// IPv6 is off, only paths to host ports qualify.
func (w *World) routesIPv6(p Path) bool {
	online := func(node int) bool { return node < 0 || w.Sites[w.Nodes[node].Site].IPv6 }
	from, to := w.NodeOf(p.From), w.Host(p)
	insideCluster := p.At == AtContainer || p.At == AtCluster
	switch {
	case p.From.Kind == FromGuest, p.From.Kind == FromLaptop, w.inManagedNetworks(p.From):
		return false
	case w.hasSecondInterface(p.From) && !insideCluster: // Stellar's interface has IPv6, and Docker's does not.
		return false
	case p.Program.Kind == FromGuest, p.Program.Kind == FromLaptop, p.At == AtLinkLocal, p.At == AtBridge:
		return false
	case p.At == AtContainer && (w.IsExternal(p.To) || w.inManagedNetworks(Source{FromContainer, p.To})):
		return false
	case !w.IPv6 && (p.From.Kind == FromContainer || insideCluster):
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
			out = append(out, byBothProtocols(Path{From: from, At: AtInternet, Port: FirstPort})...)
		}
		out = append(out, w.forwardedPaths(from)...)
		for to, c := range w.Containers {
			if !w.Nodes[c.Node].Member || from == (Source{FromContainer, to}) {
				continue
			}
			if (from.Kind != FromInternet || w.Kind(c.Node) == Public) && (from.Kind != FromNeighbor || from.Index == c.Node) {
				out = append(out, w.containerPaths(from, to)...)
			}
			for _, at := range w.hostAddresses(from, c) {
				out = append(out, portPaths(Path{From: from, To: to, At: at, Port: c.HostPort}, c.Publish)...)
			}
		}
	}
	return out
}

// containerPaths returns the paths from a source to each address of a container.
func (w *World) containerPaths(from Source, to int) (out []Path) {
	for _, network := range w.Containers[to].Networks {
		p := Path{From: from, To: to, At: AtContainer, Port: FirstPort, Network: network}
		out = append(out, byBothProtocols(p)...)
		p.Proto, p.Port = "udp", SecondPort
		out = append(out, p)
	}
	return out
}

func byBothProtocols(p Path) []Path {
	tcp, udp := p, p
	tcp.Proto, udp.Proto = "tcp", "udp"
	return []Path{tcp, udp}
}

// portPaths returns p for each port and protocol of a published or forwarded port that begins at p.Port.
func portPaths(p Path, kind PortKind) []Path {
	p.Proto = "tcp"
	switch kind {
	case PortUDP:
		p.Proto = "udp"
	case PortRange:
		second := p
		second.Port++
		return []Path{p, second}
	}
	return []Path{p}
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

// DescribePath returns a readable description of a path.
func (w *World) DescribePath(p Path) string {
	proto := p.Proto
	if p.IPv6 {
		proto += "6"
	}
	if p.At == AtInternet {
		return fmt.Sprintf("%s to the internet, %s", w.DescribeSource(p.From), proto)
	}
	at := string(p.At)
	if p.At == AtContainer || p.At == AtBridge {
		at += " in " + w.Networks[p.Network].Name
	}
	if p.Forwarded {
		at += " of node " + w.Nodes[w.Host(p)].Name
	}
	return fmt.Sprintf("%s to %s at %s, %s/%d", w.DescribeSource(p.From), w.TargetName(p), at, proto, p.Port)
}

// DescribeSource returns the name of a source, which is also the name in its responder's replies.
func (w *World) DescribeSource(s Source) string {
	switch s.Kind {
	case FromContainer:
		return w.Containers[s.Index].Name
	case FromHost, FromNeighbor, FromGuest:
		return string(s.Kind) + "-" + w.Nodes[s.Index].Name
	}
	return string(s.Kind)
}
