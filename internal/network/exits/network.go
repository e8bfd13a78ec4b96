// Package exits applies the networks' exits on this node: it decides which bridges and subnets use an exit, and which
// other nodes use this node as theirs. Package exitroute describes the packet path. This package runs in the agent.
// Start with keeper.go.
package exits

import (
	"fmt"
	"net/netip"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// Network is a network with an exit, as one node sees it.
type Network struct {
	Name    string         `json:"name"`
	Exit    string         `json:"exit"`              // the name of the exit node
	Subnets []netip.Prefix `json:"subnets,omitempty"` // the node's subnets in the network
	// Problem says why the network has no internet access on the node. It is zero if the node can use the exit.
	Problem cause.Finding `json:"problem,omitzero"`
	// Generation is the last generation of the cluster whose state has listed the exit.
	Generation uint64 `json:"generation,omitempty"`
}

func (n Network) blocked() bool { return n.Problem != cause.Finding{} }

// Gateway is the exit node that a node uses.
type Gateway struct {
	Name    string     `json:"name"`
	Transit netip.Addr `json:"transit"`
	Public  netip.Addr `json:"public,omitzero"` // zero if the exit node is behind a NAT
}

// Of returns the networks with an exit in which a node holds a subnet, oldest exit first. It omits the networks whose
// exit is the node itself. It is pure.
//
// A node can use only one exit node, because WireGuard accepts the internet's addresses from only one peer. The oldest
// usable exit wins, and the networks with another exit node are blocked.
func Of(s *ipam.State, id ipam.NodeID) (networks []Network) {
	node, _ := s.Node(id)
	generation, _ := s.Generation()
	var first Network
	for _, exit := range s.Exits() {
		n := Network{Name: exit.Network, Exit: exit.Node, Subnets: heldSubnets(s, id, exit.Network), Generation: generation}
		if len(n.Subnets) == 0 || exit.Node == node.Name {
			continue
		}
		n.Problem = pathProblem(s, node, n)
		if !n.blocked() && first.Name == "" {
			first = n
		}
		if !n.blocked() && n.Exit != first.Exit {
			n.Problem = problem(n, "stellar network set "+n.Name+" --exit "+first.Exit,
				"node %s already uses the exit %s for network %s, and a node can have only one exit", node.Name, first.Exit, first.Name)
		}
		networks = append(networks, n)
	}
	return networks
}

// GatewayOf returns the name of the exit node that a node uses, or "". It is pure.
func GatewayOf(s *ipam.State, id ipam.NodeID) string {
	for _, n := range Of(s, id) {
		if !n.blocked() {
			return n.Exit
		}
	}
	return ""
}

func heldSubnets(s *ipam.State, id ipam.NodeID, network string) (prefixes []netip.Prefix) {
	for subnet := range s.SubnetsOf(id) {
		if subnet.Network == network && subnet.State == ipam.Held {
			prefixes = append(prefixes, subnet.Prefix)
		}
	}
	return prefixes
}

// transitOf returns a node's transit address, or zero if the node holds no subnet of the default network.
func transitOf(s *ipam.State, id ipam.NodeID) netip.Addr {
	if subnet, holds := s.SubnetIn(ipam.DefaultNetwork, id); holds {
		return portforward.TransitAddress(subnet.Prefix)
	}
	return netip.Addr{}
}

// gatewayNamed describes an exit node. The result is zero unless that node is a member with a subnet.
func gatewayNamed(s *ipam.State, name string) Gateway {
	node, exists := s.NodeByName(name)
	g := Gateway{Name: name, Transit: transitOf(s, node.ID)}
	if !exists || node.Removed || !g.Transit.IsValid() {
		return Gateway{}
	}
	if at, err := netip.ParseAddrPort(node.Address); err == nil && !routes.SideOf(s, node.ID).Hidden {
		g.Public = at.Addr()
	}
	return g
}

// pathProblem explains why a node cannot reach the exit node of n through the tunnel. The result is zero if it can.
func pathProblem(s *ipam.State, node ipam.Node, n Network) cause.Finding {
	chooseAnother := "choose a node with a public address: `stellar network set " + n.Name + " --exit NODE`"
	if gatewayNamed(s, n.Exit).Name == "" {
		return problem(n, chooseAnother, "its exit %s is not a node of the cluster", n.Exit)
	}
	exit, _ := s.NodeByName(n.Exit)
	self, other := routes.SideOf(s, node.ID), routes.SideOf(s, exit.ID)
	path, _ := routes.Between(self, other, routes.PolicyOf(s))
	if path == routes.Tunnel {
		return cause.Finding{}
	}
	fix := chooseAnother
	isPlain := path == routes.Direct || path == routes.Router
	bothCanTunnel := self.Tunnels && other.Tunnels
	if isPlain && bothCanTunnel {
		fix = "stellar cluster set encrypt=always"
	}
	return problem(n, fix, "the path from node %s to its exit %s is %s, and an exit needs the path tunnel", node.Name, n.Exit, path)
}

// problem describes a blocked network. The fix must be a change of the cluster's settings.
func problem(n Network, fix, format string, args ...any) cause.Finding {
	message := "network " + n.Name + " has no internet access, because " + fmt.Sprintf(format, args...)
	return cause.Finding{Code: cause.Exit, Subject: n.Name, Message: message, Mend: fix, NeedsServer: true}
}
