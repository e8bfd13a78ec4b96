package portadmin

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

const (
	// agentPort is the node-to-node port. Users cannot forward it, because the agents use it for TCP and the tunnel
	// uses it for UDP.
	agentPort = 9640
	hintForms = "for example: stellar port add 2222 git:22, or stellar port add 27015-27020/udp game"
)

// parseListen reads [ADDRESS:|private:]PORT[-PORT][/udp]. The error is api.CodeInvalid.
func parseListen(node, text string) (ipam.ListenPort, error) {
	f, err := parseForward(node, text, "any")
	return f.ListenPort, err
}

// parseForward reads api.PortForwardSpec.Port and Target. The result has no network.
func parseForward(node, port, target string) (f ipam.PortForward, err error) {
	invalid := func(format string, args ...any) (ipam.PortForward, error) {
		return f, api.Errorf(api.CodeInvalid, format, args...).WithHint(hintForms)
	}
	listen, protocol, _ := strings.Cut(strings.ToLower(strings.TrimSpace(port)), "/")
	target, targetProtocol, _ := strings.Cut(strings.ToLower(strings.TrimSpace(target)), "/")
	if protocol != "" && targetProtocol != "" && protocol != targetProtocol {
		return invalid("the port is for %.8q, and the target for %.8q", protocol, targetProtocol)
	}
	hostPorts := listen[strings.LastIndexByte(listen, ':')+1:]
	name, targetPorts, hasPort := strings.Cut(target, ":")
	if !hasPort {
		targetPorts = hostPorts
	}
	if name == "" || strings.Contains(targetPorts, ":") {
		return invalid("invalid target: type NAME or NAME:PORT, not %s", input.Quote(target))
	}
	if f.Target, err = zone.ParseName(name); err != nil {
		return invalid("%w", err)
	}
	if _, err := netip.ParseAddr(f.Target); err == nil {
		return f, api.Errorf(api.CodeInvalid, "the target %s is an address: type the name of a container or a service", f.Target).WithHint(hintExternal)
	}
	if strings.Contains(listen+targetPorts+protocol+targetProtocol, ",") {
		return invalid("add one port or range at a time")
	}
	protocol = cmp.Or(protocol, targetProtocol, "tcp")
	if protocol != "tcp" && protocol != "udp" {
		return invalid("cannot forward this protocol: type tcp or udp, not %s", input.Quote(protocol))
	}
	if err := checkRanges(hostPorts, targetPorts); err != nil {
		return invalid("%w", err)
	}
	ports, err := publish.ParseUnreserved(listen + ":" + targetPorts + "/" + protocol)
	if err != nil { // Everything but the address is checked above.
		address := strings.TrimSuffix(listen, ":"+hostPorts)
		return invalid("invalid address before the port: type an IPv4 address of the node or the word private, not %s", input.Quote(address))
	}
	first := ports[0]
	if !first.ServesIPv4() {
		return f, api.Errorf(api.CodeInvalid, "forwarded ports serve IPv4 clients only").WithHint("omit the address, or give an IPv4 address of the node")
	}
	f.ListenPort = ipam.ListenPort{Node: node, Protocol: first.Protocol, Address: first.Host, Private: first.Private, Port: first.HostPort, Count: uint16(len(ports))}
	f.TargetPort = first.Container
	return f, nil
}

// checkRanges returns an error unless both texts are ports or ranges, and the listening range maps onto the target's.
func checkRanges(hostPorts, targetPorts string) error {
	var sizes []int
	for _, text := range []string{hostPorts, targetPorts} {
		first, last, err := publish.ParseRange(text)
		if err != nil {
			return fmt.Errorf("cannot forward this port: type a number from 1 to 65535 or a range such as 8000-8010, not %s", input.Quote(text))
		}
		sizes = append(sizes, last-first+1)
	}
	switch {
	case sizes[0] > publish.MaxPorts:
		return fmt.Errorf("cannot forward so many ports in one range: %d (maximum %d)", sizes[0], publish.MaxPorts)
	case sizes[0] != sizes[1]:
		return fmt.Errorf("the port ranges must have the same size: the listening range has %d, and the target's range has %d", sizes[0], sizes[1])
	}
	return nil
}

// refuseReserved rejects ports that the operator or the cluster needs in order to reach the node.
func refuseReserved(ports publish.Range) error {
	for _, p := range ports.Ports() {
		use := p.Reserved()
		if p.HostPort == agentPort {
			use = "Stellar's agents"
		}
		if use != "" {
			return api.Errorf(api.CodeConflict, "port %d is reserved for %s", p.HostPort, use).WithHint("choose another port of the node, such as 2222")
		}
	}
	return nil
}
