package forwards

import "stellar.io/stellar/ipam"

// TunneledPorts returns the forwarded ports that need the tunnel to m, the oldest first. It ignores exits.
func (p Planner) TunneledPorts(m Machine) (ports []ipam.PortForward) {
	for _, f := range p.Ports {
		if p.needsTunnel(f, m) {
			ports = append(ports, f)
		}
	}
	return ports
}
