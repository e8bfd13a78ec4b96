package forwards

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// tunnelListener picks the node that may forward external clients to m over WireGuard. Only one node can do so: m's exit
// node, or else the node with the oldest forwarded port. The result is the node's name, or "" if there is none.
func (p Planner) tunnelListener(m Machine) string {
	if m.Exit != "" {
		return m.Exit
	}
	for _, f := range p.Ports {
		if p.needsTunnel(f, m) {
			return f.Node
		}
	}
	return ""
}

// needsTunnel reports whether the port f needs WireGuard to carry external traffic to machine m. That is the case if m
// runs a target container, and the listening node reaches m through the tunnel. A loopback port does not count, because
// it has no external clients.
func (p Planner) needsTunnel(f ipam.PortForward, m Machine) bool {
	if f.Node == m.Name || f.Address.IsLoopback() {
		return false
	}
	here := func(c Container) bool { return c.Node == m.ID && len(c.Leases) > 0 }
	return slices.ContainsFunc(p.Containers(f), here) && p.path(p.ByName(f.Node), m).Path == routes.Tunnel
}

// activePorts returns the ports that currently forward clients from outside the cluster to m through the tunnel. All
// these ports listen on the same node, because m accepts tunneled clients from only one node.
func (p Planner) activePorts(m Machine) (active []ipam.PortForward) {
	listener := p.tunnelListener(m)
	for _, f := range p.Ports {
		if f.Node == listener && p.needsTunnel(f, m) {
			active = append(active, f)
		}
	}
	return active
}

// duplicatesActivePort reports whether an active port already forwards to f's destination through the WireGuard tunnel.
// The container c, the protocol and the container port must all match.
//
// Only one node at a time may forward to c's machine through the tunnel, so f has to wait. If f led to a different
// container, it could seize the tunnel whenever the active port's container stopped. A duplicate is a safe standby,
// because both ports lose their destination together when c stops.
func (p Planner) duplicatesActivePort(f ipam.PortForward, c Container) bool {
	isSame := func(other Container) bool { return keyOf(other.Host) == keyOf(c.Host) }
	return slices.ContainsFunc(p.activePorts(p.ByID(c.Node)), func(active ipam.PortForward) bool {
		samePort := active.Protocol == f.Protocol && active.TargetPort == f.TargetPort
		return samePort && slices.ContainsFunc(p.Containers(active), isSame)
	})
}

// explainStandby returns the user-facing explanation for the standby port f, whose target container runs on machine m.
// The port is inactive because m already gets forwarded traffic from another node. The suggested fix lists the commands
// that remove that node's ports, so that f can take over.
func (p Planner) explainStandby(f ipam.PortForward, m Machine) (message, fix string) {
	if m.Exit != "" {
		return fmt.Sprintf("it waits while node %s uses the exit %s; a node accepts outside clients through the tunnel only from its exit", m.Name, m.Exit),
			fmt.Sprintf("to switch, once node %s has all the ports that you need: `stellar network set NETWORK --exit %[1]s` for each network that `stellar network ls` lists with that exit", f.Node)
	}
	var commands []string
	for _, active := range p.activePorts(m) {
		commands = append(commands, RemovalCommand(active))
	}
	message = fmt.Sprintf("it waits until node %s leaves the cluster or forwards no more ports to node %s; a node accepts outside clients through the tunnel from only one listener",
		p.tunnelListener(m), m.Name)
	return message, fmt.Sprintf("to switch, once node %s has all the ports that you need: `%s`", f.Node, strings.Join(commands, " && "))
}

// RemovalCommand returns the shell command that removes a forwarded port. A port range is identified by its first port.
func RemovalCommand(f ipam.PortForward) string {
	port := fmt.Sprintf("%d/%s", f.Port, Range(f).ProtocolName())
	if f.Address.IsValid() {
		port = f.Address.String() + ":" + port
	}
	return fmt.Sprintf("stellar port rm %s --node %s", port, f.Node)
}
