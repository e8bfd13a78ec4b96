package forwards

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// tunnelListener picks the node that may forward external clients to m over WireGuard. Only one node can do so, and the
// node with the oldest forwarded port wins. The result is the node's name, or "" if no port needs the tunnel to m.
func (p Planner) tunnelListener(m Machine) string {
	for _, f := range p.Ports {
		if p.needsTunnel(f, m) {
			return f.Node
		}
	}
	return ""
}

// needsTunnel reports whether the port f would forward clients from outside the cluster through the WireGuard tunnel to
// a container on machine m.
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

// duplicatesActivePort reports whether f has the same destination as a port that already uses the WireGuard tunnel. The
// container c, the protocol and the container port must all match.
//
// Only one node at a time may forward to c's machine through the tunnel. A duplicate is a safe standby, because it
// cannot take over by accident: if c stops, both ports lose their destination together.
func (p Planner) duplicatesActivePort(f ipam.PortForward, c Container) bool {
	isSame := func(other Container) bool { return keyOf(other.Host) == keyOf(c.Host) }
	return slices.ContainsFunc(p.activePorts(p.byID(c.Node)), func(active ipam.PortForward) bool {
		samePort := active.Protocol == f.Protocol && active.TargetPort == f.TargetPort
		return samePort && slices.ContainsFunc(p.Containers(active), isSame)
	})
}

// explainStandby explains to the user that the port f is inactive while another node forwards to m through the tunnel.
// The suggested fix lists the commands that remove the other node's ports, so that f can take over.
func (p Planner) explainStandby(f ipam.PortForward, m Machine) (message, fix string) {
	var commands []string
	for _, active := range p.activePorts(m) {
		commands = append(commands, removalCommand(active))
	}
	message = fmt.Sprintf("it waits until node %s leaves the cluster or forwards no more ports to node %s; a node accepts outside clients through the tunnel from only one listener",
		p.tunnelListener(m), m.Name)
	return message, fmt.Sprintf("to switch, once node %s has all the ports that you need: `%s`", f.Node, strings.Join(commands, " && "))
}

// removalCommand returns the shell command that removes a forwarded port. A port range is identified by its first port.
func removalCommand(f ipam.PortForward) string {
	port := fmt.Sprintf("%d/%s", f.Port, Range(f).ProtocolName())
	if f.Address.IsValid() {
		port = f.Address.String() + ":" + port
	}
	return fmt.Sprintf("stellar port rm %s --node %s", port, f.Node)
}
