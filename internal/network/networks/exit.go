package networks

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// reviewExit validates a request to make a network leave through a node, and returns notices for the operator. The
// network need not exist yet. An empty node is always valid.
func (p *Parts) reviewExit(network, node string) (notices []string, err error) {
	if node == "" {
		return nil, nil
	}
	p.View(func(s *ipam.State) { notices, err = newExitRequest(s, network, node).review() })
	return notices, err
}

// exitRequest is a request to make a network leave through a node.
type exitRequest struct {
	ipam.Exit
	state    *ipam.State
	machines forwards.Directory
}

func newExitRequest(s *ipam.State, network, node string) exitRequest {
	machines := forwards.DirectoryOf(replica.View{State: s})
	machines.SetHosts(feeder.HostsOf(s))
	return exitRequest{Exit: ipam.Exit{Network: network, Node: node}, state: s, machines: machines}
}

// review returns an error if the exit could not work on one of the network's nodes.
//
// A node has only one gateway, so a second one is refused. If the network has an exit already, the conflict is only a
// notice. Otherwise two networks could move to a new server only by `--exit none`, which would leak their traffic.
func (r exitRequest) review() (notices []string, err error) {
	exit := r.machines.ByName(r.Node)
	if exit.ID == "" {
		return nil, r.refuseUnknownNode()
	}
	for _, m := range r.machines.Machines {
		if m.ID == exit.ID || !r.involves(m) {
			continue
		}
		if err := r.refusePath(m, exit); err != nil {
			return nil, err
		}
		for _, c := range slices.Concat(r.conflictingExits(m), r.conflictingPorts(m)) {
			if r.state.Exit(r.Network) == "" {
				return nil, api.Errorf(api.CodeConflict, "%s, and can have only one such gateway", c.cause).WithHint(c.alternative)
			}
			notices = append(notices, fmt.Sprintf("Warning: %s, and can have only one such gateway. %s", c.cause, c.consequence))
		}
	}
	return notices, nil
}

// involves reports whether m has a subnet of the network. Every node gets a subnet of a network that is being created.
func (r exitRequest) involves(m forwards.Machine) bool {
	_, exists := r.state.Network(r.Network)
	_, holds := r.state.SubnetIn(r.Network, m.ID)
	return holds || !exists
}

func (r exitRequest) refuseUnknownNode() error {
	var names []string
	for _, m := range r.machines.Machines {
		names = append(names, m.Name)
	}
	hint := input.Suggest(r.Node, names, "`stellar node ls` lists the nodes")
	if _, isMember := r.state.NodeByName(r.Node); isMember {
		return api.Errorf(api.CodeConflict, "node %s runs no containers, so it cannot be an exit", r.Node).WithHint(hint)
	}
	return api.Errorf(api.CodeNotFound, "no node %s", input.Quote(r.Node)).WithHint(hint)
}

// refusePath returns an error unless m reaches the exit node by a tunnel.
func (r exitRequest) refusePath(m, exit forwards.Machine) error {
	path, _ := routes.Between(m.Side, exit.Side, r.machines.Policy)
	if path == routes.Tunnel {
		return nil
	}
	hint := "choose a node with a public address; `stellar node ls -o wide` shows the paths"
	if !m.Side.Tunnels || !exit.Side.Tunnels {
		hint = "one of the two has no WireGuard; `stellar check` names the cause"
	} else if encrypted, _ := routes.Between(m.Side, exit.Side, routes.Policy{Encrypt: true}); encrypted == routes.Tunnel {
		hint = "stellar cluster set encrypt=always"
	}
	return api.Errorf(api.CodeConflict, "an exit needs a tunnel, but the path from node %s to node %s is %q", m.Name, exit.Name, path).WithHint(hint)
}

// gatewayConflict describes another node that serves as a machine's gateway.
type gatewayConflict struct {
	cause       string
	alternative string // the hint of a refusal
	consequence string // what happens if the request is accepted, and how to end that
}

func (r exitRequest) conflictingExits(m forwards.Machine) (conflicts []gatewayConflict) {
	for _, other := range r.state.Exits() {
		_, holds := r.state.SubnetIn(other.Network, m.ID)
		isGateway := holds && other.Node != m.Name && r.machines.ByName(other.Node).ID != ""
		if !isGateway || other.Network == r.Network || other.Node == r.Node {
			continue
		}
		move := exitCommand(other.Network, r.Node)
		conflicts = append(conflicts, gatewayConflict{
			cause:       fmt.Sprintf("node %s sends the traffic of network %s through node %s", m.Name, other.Network, other.Node),
			alternative: fmt.Sprintf("use --exit %s, or first: %s", other.Node, move),
			consequence: fmt.Sprintf("One of the two networks has no internet on %s until you type: %s", m.Name, move),
		})
	}
	return conflicts
}

func (r exitRequest) conflictingPorts(m forwards.Machine) []gatewayConflict {
	ports := forwards.Planner{Directory: r.machines}.TunneledPorts(m)
	if len(ports) == 0 || ports[0].Node == r.Node {
		return nil
	}
	listener := ports[0].Node
	return []gatewayConflict{{
		cause:       fmt.Sprintf("node %s gets the clients of forwarded ports from node %s", m.Name, listener),
		alternative: fmt.Sprintf("use --exit %s, or first move those ports to node %s; `stellar port ls` lists them", listener, r.Node),
		consequence: fmt.Sprintf("Once all networks of node %s use the exit %s, those ports stop working until you move them there. `stellar port ls` lists them.", m.Name, r.Node),
	}}
}

func exitCommand(network, node string) string {
	return fmt.Sprintf("stellar network set %s --exit %s", network, node)
}

// keptExitNotices returns a notice for each of the networks that has an exit. A network inherits the exit of an earlier
// network with the same name, which its user may not expect.
func (p *Parts) keptExitNotices(networks ...string) (notices []string) {
	p.View(func(s *ipam.State) {
		for _, name := range networks {
			if node := s.Exit(name); node != "" {
				notices = append(notices, fmt.Sprintf("network %s reaches the internet only through node %s; to end that, on a control node: %s", name, node, exitCommand(name, "none")))
			}
		}
	})
	return notices
}

func (p *Parts) hasNetwork(name string) (exists bool) {
	p.View(func(s *ipam.State) { _, exists = s.Network(name) })
	return exists
}

// joinNotices combines the notices that are not empty into an api.NetworkDetail.Notice.
func joinNotices(notices ...string) string {
	return strings.Join(slices.DeleteFunc(notices, func(n string) bool { return n == "" }), "\n")
}

// exitProblemAt returns this node's problem with the exit of the network that last changed at index, or "".
func (p *Parts) exitProblemAt(index uint64) string {
	var network string
	p.View(func(s *ipam.State) {
		for _, e := range s.Exits() {
			if s.Access(e.Network).Changed == index {
				network = e.Network
			}
		}
	})
	if network == "" || p.ExitProblem == nil {
		return ""
	}
	return p.ExitProblem(network)
}
