package portadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/ipam"
)

// maxNamesakes is the maximum number of containers that a finding offers as targets.
const maxNamesakes = 4

// namesake is a target that the user may choose instead of a port's present one.
type namesake struct {
	zone.Namesake
	isExternal bool
}

// withNamesakes sets f.PinnedTo, and f.Warning if the port has had to choose among namesakes, or can lead to unrelated
// containers. planned is the port that f describes.
func (b *Backend) withNamesakes(p *service.Parts, f api.PortForward, planned ipam.PortForward, stage addStage) api.PortForward {
	var unrelated, excluded []namesake
	var pin ipam.PortTarget
	local := p.LocalNames()
	p.Read(func(v replica.View) {
		for _, n := range zone.InventoryOf(v.State, b.ID, local).Namesakes(f.Target, f.Network) {
			unrelated = append(unrelated, namesake{Namesake: n})
		}
		d, port := p.Forwards.Preview(v, planned, !stage.existed)
		pin, excluded = d.PinOf(port), excludedFrom(d, port, feeder.HostsOf(v.State))
	})
	if f.PinnedTo == "" && pin.Node != "" {
		f.PinnedTo = pin.String()
	}
	var found cause.Finding
	if f.PinnedTo == "" {
		found = namesakeFinding(f, unrelated, stage.stored)
	} else if !stage.existed {
		found = choiceFinding(f, excluded, stage.stored)
	}
	if f.Warning = problem(f, f.Node, found); f.Warning != nil {
		f.Warning.Severity = api.SeverityWarning
	}
	return f
}

// excludedFrom describes the running targets that have the name of f's target, but to which f may not lead. hosts lists
// all containers of the cluster.
func excludedFrom(d forwards.Directory, f ipam.PortForward, hosts []zone.Host) (all []namesake) {
	for _, c := range d.Excluded(f) {
		n := namesake{Namesake: zone.Namesake{Container: c.Name, Node: c.Target.Node}, isExternal: c.Target.External}
		_, id, _ := strings.Cut(c.Owner, "/")
		isUnique := func(name string) bool {
			isGenerated := name != id && name == zone.NameOf("", id)
			return !isGenerated && !slices.ContainsFunc(hosts, func(h zone.Host) bool {
				return h.Network == f.Network && h.IsCalled(name) && !forwards.IsSameTarget(d.TargetOf(h), c.Target)
			})
		}
		names := slices.Concat(c.Services, c.Aliases, []string{c.Name}, c.Secondary)
		if i := slices.IndexFunc(names, isUnique); i >= 0 {
			n.UniqueName = names[i]
		}
		all = append(all, n)
	}
	return all
}

// namesakeFinding warns of unrelated containers among which a port is not pinned, and offers a command for each. It
// returns the zero finding if there are none.
func namesakeFinding(f api.PortForward, all []namesake, stored bool) cause.Finding {
	if len(all) == 0 {
		return cause.Finding{}
	}
	return finding(cause.NameShared, uniqueNameFixes(f, all, stored),
		"unrelated containers are called %s, and the port can lead to any of them: %s", f.Target, listNamesakes(all))
}

// choiceFinding says which target a new port has taken, and offers a command for each of the others. It returns the zero
// finding if there are no others.
func choiceFinding(f api.PortForward, others []namesake, stored bool) cause.Finding {
	if len(others) == 0 {
		return cause.Finding{}
	}
	return finding(cause.NameShared, uniqueNameFixes(f, others, stored),
		"unrelated targets are called %s; the port leads only to %s, and not to %s", f.Target, f.PinnedTo, listNamesakes(others))
}

func listNamesakes(all []namesake) string {
	var names []string
	for _, n := range all[:min(len(all), maxNamesakes)] {
		names = append(names, n.String())
	}
	if more := len(all) - maxNamesakes; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// uniqueNameFixes returns, for each target, the command that forwards the port to a name that only this target has.
// stored says whether the port must be removed first.
func uniqueNameFixes(f api.PortForward, all []namesake, stored bool) string {
	var fixes []string
	for _, n := range all[:min(len(all), maxNamesakes)] {
		fix, unique := "for "+n.String()+", type", f
		if unique.Target = n.UniqueName; n.UniqueName == "" {
			unique.Target = strings.ToLower(n.Container + "-" + n.Node)
			fix = fmt.Sprintf("for %s, recreate it with the label stellar.io/aliases=%s, and type", n, unique.Target)
			if n.isExternal {
				fix = fmt.Sprintf("for %s, add that external service again with the name %s, and type", n, unique.Target)
			}
		}
		command := AddCommand(unique)
		if stored {
			command = moveCommand(unique)
		}
		fixes = append(fixes, fix+" `"+command+"`")
	}
	return strings.Join(fixes, "; or ")
}

// moveCommand returns the commands that remove a port with its pin, and add it again with its allow-list.
func moveCommand(f api.PortForward) string {
	return fmt.Sprintf("stellar port rm %s --node %s && %s", f.Listen(), f.Node, AddCommand(f))
}

// explainPin returns the problem of a listener's port that is pinned or undecided, with the ways to another target.
func explainPin(p *service.Parts, d forwards.Directory, r forwards.Route) cause.Finding {
	hosts := slices.Clone(d.Hosts)
	p.View(func(s *ipam.State) { hosts = append(hosts, feeder.HostsOf(s)...) })
	others := excludedFrom(d, r.PortForward, hosts)
	if r.Machine.ID != "" && len(others) == 0 { // The target runs, and the pin withholds no other one.
		return r.Problem
	}
	return withMoveAdvice(r.Problem, describe(r), others)
}

// withMoveAdvice extends the problem of a port that is pinned or undecided by the commands that give it another target.
// others lists the running targets that the port excludes.
func withMoveAdvice(found cause.Finding, f api.PortForward, others []namesake) cause.Finding {
	var advice string
	switch len(others) {
	case 0:
		advice = "to let the port follow the name again, type `" + moveCommand(f) + "`"
	case 1:
		advice = "to move the port to " + others[0].String() + ", type `" + moveCommand(f) + "`"
	default:
		advice = uniqueNameFixes(f, others, true)
	}
	if found.Mend != "" {
		advice = found.Mend + "; or " + advice
	}
	found.Mend = advice
	return found
}

// ContainerOn asks another node for the container to which it delivers a forwarded port. The result has the form of
// api.PortForward.Container.
func ContainerOn(ctx context.Context, p *service.Parts, id ipam.NodeID, port ipam.ListenPort) (string, error) {
	var node ipam.Node
	var stored []ipam.PortForward
	p.View(func(s *ipam.State) {
		node, _ = s.Node(id)
		stored = slices.DeleteFunc(s.PortForwards(), func(f ipam.PortForward) bool { return f.ListenPort != port })
	})
	c, err := p.Relay(ctx, node.ID, node.Address)
	if err != nil {
		return "", err
	}
	reports, err := c.PortForwards(ctx, api.PortForwardQuery{})
	if err != nil {
		return "", err
	}
	for _, report := range reports {
		if len(stored) > 0 && Is(report, stored[0]) {
			return report.Container, nil
		}
	}
	return "", fmt.Errorf("node %s has no container for port %d", node.Name, port.Port)
}
