package portadmin

import (
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// withFix completes the problem of a port that is closed, because its target is missing or would not see its visitors. It
// returns any other problem unchanged. start is the command that starts a stopped container of the target, if one is known.
func (c cluster) withFix(r forwards.Route, start string) cause.Finding {
	found := r.Problem
	switch {
	case found.Code == cause.PortMasquerade:
		f := describe(r)
		f.AllowFrom, f.Masquerade = "", true
		found.Message = "the port is closed: " + found.Message
		found.Mend = masqueradeAdvice + ", and then " + c.typeOnServer(r.Node, AddCommand(f))
	case r.Machine.ID == "":
		return c.explainMissingTarget(r.PortForward, found, start)
	}
	return found
}

// masqueradeAdvice precedes each suggestion of --masquerade.
const masqueradeAdvice = "make sure that the target's program does not trust private addresses"

// explainMissingTarget extends the finding about a port that leads nowhere by the running targets of the port's name. Its
// fix starts the pinned target, or pins the port to one of the others.
func (c cluster) explainMissingTarget(f ipam.PortForward, found cause.Finding, start string) cause.Finding {
	others := c.candidates(f)
	_, networkExists := c.state.Network(f.Network)
	hasMoved := slices.ContainsFunc(others, func(other zone.Choice) bool { return f.Pin.IsSame(other.NameOwner) })
	isReplaced := hasMoved || !networkExists && len(others) > 0
	var fixes []string
	if c.ByName(f.Pin.Node).ID != "" && !f.PinVoid && !isReplaced {
		fixes = append(fixes, c.startFix(f, start))
	}
	if len(others) > 0 {
		found.Message += "; running under that name: " + listChoices(f, others)
		fixes = append(fixes, c.pinFixes(f, others))
	}
	// A new name on the target's own machine most often comes from a renamed folder.
	if slices.ContainsFunc(others, func(other zone.Choice) bool { return other.Node == f.Pin.Node }) {
		slices.Reverse(fixes)
	}
	found.Mend = strings.Join(fixes, "; or ")
	switch {
	case found.Mend != "":
	case f.Pin.External && c.ByName(f.Pin.Node).ID != "":
		again := zone.Choice{NameOwner: f.Pin, Network: f.Network, Selector: zone.QualifiedSelector(f.Pin)}
		found.Mend = "add the external service again; then, " + c.pinFixes(f, []zone.Choice{again})
	default:
		found.Mend = "start a target, and then " + c.typeOnServer(f.Node, PinCommand(Describe(f), "NODE"))
	}
	return found
}

// startFix says how to bring the pinned target of f back.
func (c cluster) startFix(f ipam.PortForward, start string) string {
	pin, node := f.Pin, "node "+f.Pin.Node
	switch {
	case pin.External:
		return "to add the external service again, type " + project.AddExternalAgain(pin.Name, f.Network, c.targetPorts(f)).On(node).Quoted()
	case start != "":
		return "to start the target, type " + hint.Run(start).On(node).Quoted()
	case pin.Project == "":
		return "run a container called " + pin.Name + " on " + node + " again"
	}
	up := "stellar compose up -d"
	if !pin.ByLabel && pin.Service != "" {
		up += " " + shellescape.Quote(pin.Service)
	}
	return "to start the target, type in the project's folder " + hint.Run(up).On(node).Quoted()
}

// targetPorts returns the ports of f's target to which any port is forwarded, as a value for `service add --port`.
func (c cluster) targetPorts(f ipam.PortForward) string {
	var ports external.Ports
	for _, other := range c.Ports {
		r := external.PortRange{Protocol: other.Protocol, First: other.TargetPort, Last: other.TargetPort + other.Count - 1}
		if other.Network == f.Network && other.Target == f.Target && !slices.Contains(ports, r) {
			ports = append(ports, r)
		}
	}
	return ports.String()
}

// candidates returns the running targets that may have replaced the target of f. Many projects have a service such as
// web, so in other networks only the pinned machine counts, while that machine and the port's network exist.
func (c cluster) candidates(f ipam.PortForward) []zone.Choice {
	all := c.withPort(f).Select(f, "")
	_, networkExists := c.state.Network(f.Network)
	anyNodeCounts := !networkExists || f.PinVoid || c.ByName(f.Pin.Node).ID == ""
	var networks []string
	for _, h := range c.hosts {
		if h.IsCalled(f.Target) && h.Network != f.Network && !slices.Contains(c.Internal, h.Network) {
			networks = append(networks, h.Network)
		}
	}
	slices.Sort(networks)
	for _, f.Network = range slices.Compact(networks) {
		for _, other := range c.withPort(f).Select(f, "") {
			isListed := slices.ContainsFunc(all, func(listed zone.Choice) bool { return listed.IsSame(other.NameOwner) })
			if !isListed && (anyNodeCounts || other.Node == f.Pin.Node) {
				all = append(all, other)
			}
		}
	}
	return all
}

// listChoices names the targets, each with its network unless that is the network of f.
func listChoices(f ipam.PortForward, all []zone.Choice) string {
	var names []string
	for _, c := range all[:min(len(all), zone.MaxChoices)] {
		name := c.String()
		if c.Network != f.Network {
			name += " in network " + c.Network
		}
		names = append(names, name)
	}
	if more := len(all) - zone.MaxChoices; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// pinFixes offers, for each target, the command that pins f to it.
func (c cluster) pinFixes(f ipam.PortForward, all []zone.Choice) string {
	var fixes []string
	f.Masquerade = false
	for _, choice := range all[:min(len(all), zone.MaxChoices)] {
		f.Network = choice.Network
		target, command := choice.String(), PinCommand(Describe(f), choice.Selector)
		if choice.External && forwards.NeedsMasquerade(f) {
			target, command = target+", which sees a private address in place of each visitor's", command+" --masquerade"
		}
		fixes = append(fixes, fmt.Sprintf("to pin the port to %s, %s", target, c.typeOnServer(f.Node, command)))
	}
	return strings.Join(fixes, "; or ")
}

// typeOnServer returns the end of a sentence that asks for a command on a node that may change the ports of a listener.
// It prefers the listener itself.
func (c cluster) typeOnServer(listener, command string) string {
	server := ""
	for n := range c.state.Nodes() {
		isServer := !n.Removed && n.Role == ipam.RoleServer
		if isServer && (server == "" || n.Name == listener) {
			server = n.Name
		}
	}
	if server == "" { // The replica is empty until a leader answers.
		return "type " + hint.Run(command).On("a control node").Quoted()
	}
	return "type " + hint.Run(command).On("node "+server).Quoted()
}
