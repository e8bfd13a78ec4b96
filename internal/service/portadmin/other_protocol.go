package portadmin

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

const httpsPort = 443

// withOtherProtocol returns the forwarded ports that share a node and a port number with f, but not its protocol.
func withOtherProtocol(all []ipam.PortForward, f ipam.PortForward) (others []ipam.PortForward) {
	for _, other := range all {
		sameNumbers := f.ListenPort
		sameNumbers.Protocol = other.Protocol
		if other.Protocol != f.Protocol && other.Overlaps(sameNumbers) {
			others = append(others, other)
		}
	}
	return others
}

// splitOtherProtocol divides the ports that have a removed port's number for the other protocol. Unless the typed port
// names a protocol, the ports with the same target are its companions, and are removed with it. A port with another target,
// such as a VPN at 443/udp, always remains.
func splitOtherProtocol(all []ipam.PortForward, removed ipam.PortForward, typed string) (companions, remaining []ipam.PortForward) {
	namesProtocol := strings.Contains(typed, "/")
	for _, other := range withOtherProtocol(all, removed) {
		if !namesProtocol && hasSameName(other, removed) {
			companions = append(companions, other)
		} else {
			remaining = append(remaining, other)
		}
	}
	return companions, remaining
}

// companionFinding names the ports that were removed together with the typed one. It returns the zero finding if there
// are none.
func companionFinding(companions []ipam.PortForward) cause.Finding {
	var messages, commands []string
	for _, companion := range companions {
		f := Describe(companion)
		messages = append(messages, fmt.Sprintf("port %s to %s is removed too", f.Listen(), f.Destination()))
		commands = append(commands, AddCommand(f))
	}
	return portsFinding(cause.PortForward, messages, "if you still need it", commands)
}

// remainingFinding names the ports that keep the number of a removed port open for the other protocol. It returns the
// zero finding if there are none.
func remainingFinding(remaining []ipam.PortForward, removed ipam.PortForward) cause.Finding {
	var messages, commands []string
	for _, other := range remaining {
		f := Describe(other)
		message := fmt.Sprintf("port %s stays forwarded to %s", f.Listen(), f.Destination())
		if other.Protocol == unix.IPPROTO_UDP && other.Port == httpsPort && hasSameName(other, removed) {
			message += ", so HTTP/3 still reaches its sites"
		}
		messages, commands = append(messages, message), append(commands, forwards.RemovalCommand(other))
	}
	return portsFinding(cause.PortOpen, messages, "to close that too", commands)
}

// widerFinding names the ports by which the clients that f's allow-list drops reach f's target with the other protocol.
// It returns the zero finding if there are none.
func widerFinding(all []ipam.PortForward, f ipam.PortForward) cause.Finding {
	var messages, commands []string
	for _, other := range withOtherProtocol(all, f) {
		if !hasSameName(other, f) || !admittedClients(other).WiderThan(f.AllowFrom) {
			continue
		}
		restricted := Describe(other)
		restricted.AllowFrom = f.AllowFrom
		messages = append(messages, fmt.Sprintf("port %s leads to %s too, and admits clients that are not in this allow-list", restricted.Listen(), f.Target))
		commands = append(commands, AddCommand(restricted))
	}
	return portsFinding(cause.PortOpen, messages, "to give it the same list", commands)
}

// admittedClients returns the clients outside the cluster that may connect to f, at most.
func admittedClients(f ipam.PortForward) ipam.AllowFrom {
	switch {
	case f.Address.IsLoopback():
		return ipam.AllowNone
	case f.Private && f.AllowFrom == "":
		return ipam.AllowPrivate
	}
	return f.AllowFrom
}

func hasSameName(a, b ipam.PortForward) bool { return a.Network == b.Network && a.Target == b.Target }

func portsFinding(code string, messages []string, purpose string, commands []string) cause.Finding {
	if len(messages) == 0 {
		return cause.Finding{}
	}
	return cause.Finding{Code: code, Message: strings.Join(messages, "; "), Mend: purpose + ": `" + strings.Join(commands, " && ") + "`"}
}

// withWarning adds a finding to f.Warning. It ignores the zero finding.
func withWarning(f api.PortForward, found cause.Finding) api.PortForward {
	switch {
	case found.Code == "":
	case f.Warning == nil:
		found.Severity = cause.Warning
		f.Warning = problem(f, f.Node, found)
	default:
		f.Warning.Message += "; " + found.Message
		f.Warning.Mend += "; " + found.Mend
	}
	return f
}
