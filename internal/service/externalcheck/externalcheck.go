// Package externalcheck finds out why an external service does not answer. It inspects the part of the path that lies
// behind the service's lease: the host's firewall, and the program or the device. `stellar check`, `trace` and
// `port ls` report its findings.
//
// The package runs in the agent of the service's node. externalcheck.go is pure, and inspect_linux.go collects its facts.
package externalcheck

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/service/listening"
)

// facts describe one range of a service's ports. The range's first port stands for all of them.
type facts struct {
	node    string
	service external.Service
	ports   external.PortRange
	lease   netip.Addr
	// destination is the address to which the service's namespace translates.
	destination netip.Addr
	// refused and silent are the results of a TCP probe. Both are false for UDP, which is not probed.
	refused, silent bool
	// drop is the host's firewall rule that drops the packets, or nil.
	drop *firewall.Finding

	// bound holds the host's sockets at the port. It is valid only if knowsSockets is true.
	bound        []netip.AddrPort
	knowsSockets bool

	// macvlan is set if the device is silent because it is a container of this node; see ExplainMacvlan.
	macvlan cause.Finding
	// device is zero for a program of the host.
	device lan.Neighbour
}

// isRange reports whether there are several ports. A program may open the ports of a range on demand, so a closed
// port is no fault there.
func (f facts) isRange() bool { return f.ports.First != f.ports.Last }

func protocolName(r external.PortRange) string {
	if r.Protocol == unix.IPPROTO_UDP {
		return "udp"
	}
	return "tcp"
}

// finding returns a finding about a service, whose fix is to be applied on the service's node.
func (f facts) finding(code, fix, format string, args ...any) cause.Finding {
	return cause.Finding{
		Code: code, Subject: f.service.Name, Mend: "on node " + f.node + ": " + fix,
		Message: "external service " + f.service.Name + ": " + fmt.Sprintf(format, args...),
	}
}

// detached returns the finding for a service that has no endpoint.
func (f facts) detached(problem error) cause.Finding {
	fix := f.service.AddCommand()
	if refusal, ok := errors.AsType[*api.Error](problem); ok && refusal.Hint != "" {
		fix = refusal.Hint
	}
	return f.finding(cause.Endpoint, fix, "it has no address: %v", problem)
}

// isListed reports whether the service passes all ports of the range.
func (f facts) isListed() bool {
	for port := int(f.ports.First); port <= int(f.ports.Last); port++ {
		if !f.service.Ports.Contains(f.ports.Protocol, uint16(port)) {
			return false
		}
	}
	return true
}

func (f facts) unlisted() cause.Finding {
	wider := f.service
	wider.Ports = wider.Ports.With(f.ports)
	return f.finding(cause.PortUnlisted, wider.AddCommand(), "port %s is not among its ports (%s)", f.ports, f.service.Ports)
}

// evaluate returns the fault of a listed range that is not known to answer, or the zero finding.
func (f facts) evaluate() cause.Finding {
	if f.service.OnHost() {
		return f.evaluateProgram()
	}
	return f.evaluateDevice()
}

func (f facts) evaluateProgram() cause.Finding {
	port := listening.Port{
		Owner: "node " + f.node, Protocol: protocolName(f.ports), Number: f.ports.First, Addresses: []netip.Addr{f.destination},
	}
	closed := port.Evaluate(f.bound).Finding
	switch {
	case closed.Code != "" && f.knowsSockets && !f.isRange():
		return f.finding(closed.Code, closed.Mend, "%s", closed.Message)
	case f.drop != nil:
		return f.dropped(cause.HostFilter)
	case f.refused && !f.isRange():
		return f.finding(cause.PortClosed, "look for a firewall rule that rejects the port, and for a setting that limits the program to IPv6",
			"node %s refuses connections from %s to port %s", f.node, f.lease, f.ports)
	case f.silent:
		return f.finding(cause.PacketsLost, fmt.Sprintf("let the host's firewall accept port %s from %s", f.ports, f.lease),
			"node %s drops connections from %s to port %s", f.node, f.lease, f.ports)
	}
	return cause.Finding{}
}

func (f facts) evaluateDevice() cause.Finding {
	device := f.service.Device
	switch {
	case f.drop != nil:
		return f.dropped(cause.ForwardDrop)
	case f.refused && !f.isRange():
		return f.finding(cause.PortClosed, "start the device's program, or compare the port with its configuration",
			"the device %s refuses connections to port %s", device, f.ports)
	case f.refused:
	case f.macvlan.Code != "":
		return f.finding(f.macvlan.Code, external.RemoveCommand(f.service.Name)+" && "+f.macvlan.Mend, "its address %s %s", device, f.macvlan.Message)
	case f.device.IsSilent():
		return f.finding(cause.DeviceSilent, "switch the device on; if it has a new address, repeat `"+f.service.AddCommand()+"` with that address",
			"the device %s does not answer ARP on %s: it is off, or has another address", device, f.device.Link)
	case f.silent && f.device.OnLink:
		return f.finding(cause.DeviceSilent, fmt.Sprintf("let the device's own firewall accept port %s from %s", f.ports, f.device.Source),
			"the device %s is on, but drops connections to port %s", device, f.ports)
	case f.silent:
		return f.finding(cause.DeviceSilent, "switch the device on, and let it and the routers on the way accept port "+f.ports.String(),
			"the device %s is not on a LAN of node %s, and does not answer at port %s", device, f.node, f.ports)
	}
	return cause.Finding{}
}

func (f facts) dropped(code string) cause.Finding {
	found := f.finding(code, f.drop.Fix.Text, "the firewall of node %s closes port %s: %s: %s", f.node, f.ports, f.drop.Where, f.drop.Rule)
	found.Caveat = f.drop.Fix.Caveat
	return found
}

// Summary describes the ports of a service for which Inspect has found nothing.
func Summary(s external.Service, ports external.Ports) string {
	target := "the device " + s.Target()
	if s.OnHost() {
		target = "a program of the host"
	}
	summary := fmt.Sprintf("%s leads to %s, and nothing closes port %s", s.Name, target, ports)
	if slices.ContainsFunc(ports, func(r external.PortRange) bool { return protocolName(r) == "udp" }) {
		summary += "; UDP is not probed"
	}
	return summary
}
