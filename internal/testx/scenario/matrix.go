package scenario

import "slices"

// The networks of Matrix.
const (
	defaultNetwork = iota
	managedNetwork
	managedInternal
	connectedNetwork
	connectedInternal
	connectedAlone
	exitNetwork
)

// The nodes of Matrix. The two machines of the first home have a direct path, and reach the second home by the relay.
const (
	serverNode = iota
	homeNode
	homePeerNode
	secondHomeNode
	cloudNode
)

// Matrix returns a fixed cluster that has every kind of sender and of destination at both ends of each kind of path.
func Matrix() *World {
	w := &World{
		Sites: []Site{{Kind: Public, IPv6: true}, {Kind: Home, IPv6: true}, {Kind: Home}, {Kind: Cloud}},
		Nodes: []Node{
			serverNode:     {Name: "a", Site: 0, Mode: "bridge", Docker: true, MovesDocker0: true, SecondLink: true, Server: true},
			homeNode:       {Name: "b", Site: 1, Mode: "routed", Docker: true, MovesDocker0: true, SecondLink: true},
			homePeerNode:   {Name: "c", Site: 1, Mode: "bridge", Docker: true, MovesDocker0: true},
			secondHomeNode: {Name: "d", Site: 2, Mode: "bridge", Docker: true},
			cloudNode:      {Name: "e", Site: 3, Mode: "routed", Follow: true},
		},
		Networks: []Network{
			defaultNetwork:    {Name: "default", AllowFrom: "none"},
			managedNetwork:    {Name: "front", AllowFrom: "none", Docker: Managed},
			managedInternal:   {Name: "vault", AllowFrom: "none", Docker: Managed, Internal: true},
			connectedNetwork:  {Name: "apps", AllowFrom: "private", Docker: Connected},
			connectedInternal: {Name: "data", AllowFrom: "none", Docker: Connected, Internal: true},
			connectedAlone:    {Name: "blog", AllowFrom: "none", Docker: Connected},
			exitNetwork:       {Name: "mail", AllowFrom: "any"},
		},
		Grants:  []Grant{{defaultNetwork, connectedNetwork, "tcp/7000"}, {connectedNetwork, managedNetwork, "udp/7000"}, {managedNetwork, connectedInternal, ""}},
		IPv6:    true,
		Laptop:  Laptop{ID: 1, Via: serverNode},
		Exit:    Exit{Used: true, Network: exitNetwork, Set: true},
		Bridges: true,
	}
	for node := range w.Nodes {
		w.Nodes[node].Member = true
		w.addMatrixContainers(node)
	}
	w.Containers = append(w.Containers,
		Container{Name: "nas-b", Node: homeNode, Client: External, Networks: []int{connectedNetwork}, Target: Device},
		Container{Name: "daemon-d", Node: secondHomeNode, Client: External, Networks: []int{managedNetwork}, Target: HostProgram},
	)
	w.addMatrixForwards()
	return w
}

func (w *World) addMatrixContainers(node int) {
	for i, c := range []Container{
		{Name: "ctr", Client: Ctr, Networks: []int{defaultNetwork}, Publish: PortUDP},
		{Name: "ctr-front", Client: Ctr, Networks: []int{managedNetwork}, Publish: PortPrivate},
		{Name: "ctr-internal", Client: Ctr, Networks: []int{managedInternal}},
		{Name: "ctr-exit", Client: Ctr, Networks: []int{exitNetwork}, Publish: PortLoopback},
		{Name: "labelled", Client: DockerPlain, Networks: []int{defaultNetwork}, Publish: PortTCP},
		{Name: "managed", Client: DockerBridge, Networks: []int{managedNetwork}},
		{Name: "managed-internal", Client: DockerBridge, Networks: []int{managedInternal}},
		{Name: "connected", Client: DockerBridge, Networks: []int{connectedNetwork}},
		{Name: "connected-alone", Client: DockerBridge, Networks: []int{connectedAlone}},
		{Name: "connected-internal", Client: DockerBridge, Networks: []int{connectedInternal}},
	} {
		if c.Client == Ctr || w.Nodes[node].Docker {
			c.Name, c.Node, c.HostPort = c.Name+"-"+w.Nodes[node].Name, node, 8000+10*i
			w.Containers = append(w.Containers, c)
		}
	}
}

func (w *World) addMatrixForwards() {
	for i, f := range []struct {
		listener int
		kind     PortKind
		target   string
		clients  AllowList
	}{
		{serverNode, PortTCP, "managed-b", NoList},
		{serverNode, PortUDP, "connected-b", NoList},
		{serverNode, PortTCP, "connected-a", NoList},
		{serverNode, PortUDP, "ctr-a", NoList},
		{serverNode, PortTCP, "nas-b", NoList},
		{serverNode, PortTCP, "connected-d", OnlyStranger},
		{serverNode, PortUDP, "managed-a", OnlyStranger},
		{serverNode, PortTCP, "ctr-c", OnlyPrivate},
		{serverNode, PortPrivate, "ctr-front-b", NoList},
		{serverNode, PortLoopback, "ctr-d", NoList},
		{homePeerNode, PortTCP, "ctr-front-b", NoList},
		{cloudNode, PortTCP, "ctr-front-e", NoList},
	} {
		target := slices.IndexFunc(w.Containers, func(c Container) bool { return c.Name == f.target })
		w.FixedForwards = append(w.FixedForwards, Forward{
			Kind: f.kind, Node: f.listener, Port: 9000 + 10*i, Container: target, Network: w.primary(target), Clients: f.clients, Open: true,
		})
	}
}

// Programs returns the places outside Stellar's networks where a program answers.
func (w *World) Programs() []Source {
	return slices.DeleteFunc(w.sources(), func(s Source) bool { return s.Kind == FromContainer || s.Kind == FromInternet })
}

// AllPaths returns the paths from every source to every destination, at each of its addresses and in both families.
// Unlike Paths, it includes the paths for which the source has no route.
func (w *World) AllPaths() (out []Path) {
	for _, from := range w.sources() {
		if from.Kind == FromContainer || from.Kind == FromGuest || from.Kind == FromHost {
			out = append(out, byBothProtocols(Path{From: from, At: AtInternet, Port: FirstPort})...)
		}
		for to := range w.Containers {
			if from != (Source{FromContainer, to}) {
				out = append(out, w.containerPaths(from, to)...)
			}
		}
		for _, node := range w.Members() {
			for _, p := range w.nodeAddresses(from, node) {
				out = append(out, w.nodePaths(p, node)...)
			}
			neighbor := Source{FromNeighbor, node}
			if w.Nodes[node].SecondLink && from != neighbor {
				out = append(out, byBothProtocols(Path{From: from, At: AtSecondLink, Port: ProgramPort, Program: neighbor})...)
			}
		}
		if laptop := (Source{FromLaptop, w.Laptop.ID}); from != laptop {
			out = append(out, byBothProtocols(Path{From: from, At: AtCluster, Port: ProgramPort, Program: laptop})...)
		}
	}
	return w.inBothFamilies(out)
}

// nodeAddresses returns a path without a port for each address of a node. Some addresses are the same on all nodes, so
// that only the node's own sources can mean that node by them.
func (w *World) nodeAddresses(from Source, node int) (out []Path) {
	isLocal := w.NodeOf(from) == node && from.Kind != FromNeighbor && from.Kind != FromLaptop
	add := func(at Address, network int, exists bool) {
		if exists {
			out = append(out, Path{From: from, At: at, Network: network})
		}
	}
	add(AtCluster, 0, true)
	add(AtLAN, 0, w.Kind(node) != Public || isLocal)
	add(AtPublic, 0, w.Dialable(node) && !isLocal)
	add(AtSecondLink, 0, w.Nodes[node].SecondLink)
	add(AtLoopback, 0, isLocal && from.Kind == FromHost)
	add(AtLinkLocal, 0, isLocal)
	for i, n := range w.Networks {
		add(AtBridge, i, w.HasBridges(node) && (n.Docker == Managed || isLocal && (n.Docker == Connected || i == 0)))
	}
	return out
}

// nodePaths returns the paths to all that listens at one address of a node. p has the source and the address.
func (w *World) nodePaths(p Path, node int) (out []Path) {
	to := func(program Source, port int) []Path {
		p := p
		p.Program, p.Port = program, port
		return byBothProtocols(p)
	}
	out = to(Source{FromHost, node}, ProgramPort)
	if guest := (Source{FromGuest, node}); w.HasBridges(node) && p.From != guest {
		out = append(out, to(guest, GuestPort)...)
	}
	for i, c := range w.Containers {
		if c.Node == node && c.Publish != "" && p.From != (Source{FromContainer, i}) {
			p.To, p.Port = i, c.HostPort
			out = append(out, portPaths(p, c.Publish)...)
		}
	}
	for _, f := range w.FixedForwards {
		if f.Node == node && p.From != (Source{FromContainer, f.Container}) {
			p.To, p.Port, p.Forwarded = f.Container, f.Port, true
			out = append(out, portPaths(p, f.Kind)...)
		}
	}
	return out
}
