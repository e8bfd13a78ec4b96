package portadmin

import (
	"fmt"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/ipam"
)

// maxChoices is the maximum number of targets that a message names.
const maxChoices = 4

// withNamesakes sets f.PinnedTo, and f.Warning if the port has had to choose among namesakes, or can lead to unrelated
// containers. planned is the port that f describes.
func (b *Backend) withNamesakes(p *service.Parts, f api.PortForward, planned ipam.PortForward, existed bool) api.PortForward {
	var d forwards.Directory
	var hasUnrelated bool
	local := p.LocalNames()
	p.Read(func(v replica.View) {
		hasUnrelated = len(zone.InventoryOf(v.State, b.ID, local).Namesakes(f.Target, f.Network)) > 0
		d, planned = p.Forwards.Preview(v, planned, !existed)
	})
	if f.PinnedTo == "" {
		f = withPin(f, d.PinOf(planned))
	}
	switch {
	case f.PinnedTo == "" && hasUnrelated:
		return withWarning(f, namesakeFinding(f, d.Choices(planned)))
	case f.PinnedTo != "" && !existed && !planned.PinChosen:
		return withWarning(f, choiceFinding(f, d.Excluded(planned)))
	}
	return f
}

// namesakeFinding warns of unrelated containers among which a port is not pinned, and offers a command for each. It
// returns the zero finding unless several of them run.
func namesakeFinding(f api.PortForward, all []forwards.Choice) cause.Finding {
	if len(all) < 2 {
		return cause.Finding{}
	}
	return finding(cause.NameShared, pinFixes(f, all, ""),
		"unrelated containers are called %s, and the port can lead to any of them: %s", f.Target, listChoices(f, all))
}

// choiceFinding says which target a new port has taken, and offers a command for each of the others. It returns the zero
// finding if there are no others.
func choiceFinding(f api.PortForward, others []forwards.Choice) cause.Finding {
	if len(others) == 0 {
		return cause.Finding{}
	}
	return finding(cause.NameShared, pinFixes(f, others, ""),
		"unrelated targets are called %s; the port leads only to %s, and not to %s", f.Target, f.PinnedTo, listChoices(f, others))
}

// listChoices names the targets, each with its network unless that is the network of f.
func listChoices(f api.PortForward, all []forwards.Choice) string {
	var names []string
	for _, c := range all[:min(len(all), maxChoices)] {
		name := c.String()
		if c.Network != f.Network {
			name += " in network " + c.Network
		}
		names = append(names, name)
	}
	if more := len(all) - maxChoices; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// pinFixes offers, for each target, the command that pins f to it. server names the node on which to type the commands,
// and is "" if the reader is on a server.
func pinFixes(f api.PortForward, all []forwards.Choice, server string) string {
	var fixes []string
	for _, c := range all[:min(len(all), maxChoices)] {
		f.Network = c.Network
		fixes = append(fixes, fmt.Sprintf("to pin the port to %s, %s", c, typeOn(server, PinCommand(f, c.Selector))))
	}
	return strings.Join(fixes, "; or ")
}

// typeOn returns the end of a sentence that asks for a command on the named node, or on this node if the name is "".
func typeOn(node, command string) string {
	if node == "" {
		return "type " + hint.Run(command).Quoted()
	}
	return "type " + hint.Run(command).On("node "+node).Quoted()
}
