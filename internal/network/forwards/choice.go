package forwards

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// Choice is a running target to which an operator can pin a port.
type Choice struct {
	ipam.PortTarget
	Network  string
	Selector string // the shortest value of `port add --pin` that selects the target
}

// A selector is NODE or NODE/QUALIFIER. If the qualifier matches several containers of the node in different ways, the
// first of these ways wins, so that each target has a selector.
const (
	matchesName      = iota // the name of an external service, or of a container without a project
	matchesProject          // the name of a project
	matchesContainer        // another name of one container, or NAMESPACE/ID
	matchesNothing
)

// match returns the way in which a selector matches a host.
func (d Directory) match(selector string, h zone.Host) int {
	node, qualifier, isQualified := strings.Cut(selector, "/")
	is := func(name string) bool { return name != "" && strings.EqualFold(name, qualifier) }
	switch {
	case !strings.EqualFold(node, d.ByID(h.Node).Name):
		return matchesNothing
	case !isQualified, h.Project == "" && is(h.Name):
		return matchesName
	case is(h.Project):
		return matchesProject
	case is(h.Name), is(h.Owner), slices.ContainsFunc(h.Secondary, is):
		return matchesContainer
	}
	return matchesNothing
}

// Matches reports whether a selector can stand for the host.
func (d Directory) Matches(selector string, h zone.Host) bool {
	return d.match(selector, h) != matchesNothing
}

// Select returns the running targets of f's name that a selector stands for. Of several replicas it returns the first.
func (d Directory) Select(f ipam.PortForward, selector string) (targets []ipam.PortTarget) {
	running, best := d.named(f), matchesContainer
	for _, c := range running {
		best = min(best, d.match(selector, c.Host))
	}
	for _, c := range running {
		isListed := slices.ContainsFunc(targets, func(t ipam.PortTarget) bool { return d.areInterchangeable(f, t, c.Target) })
		if !isListed && d.match(selector, c.Host) == best {
			targets = append(targets, c.Target)
		}
	}
	return targets
}

// QualifiedSelector returns NODE/PROJECT or NODE/NAME for a target, which need not run.
func QualifiedSelector(t ipam.PortTarget) string { return t.Node + "/" + cmp.Or(t.Project, t.Name) }

// Choices returns each running target that has the name which f follows, whether f may lead to it or not.
func (d Directory) Choices(f ipam.PortForward) (all []Choice) {
	for _, c := range d.named(f) {
		if !slices.ContainsFunc(all, func(listed Choice) bool { return listed.IsSame(c.Target) }) {
			all = append(all, d.choiceOf(f, c))
		}
	}
	return all
}

// Excluded returns the Choices to which f may not lead.
func (d Directory) Excluded(f ipam.PortForward) []Choice {
	return slices.DeleteFunc(d.Choices(f), func(c Choice) bool { return d.admits(f, c.PortTarget) })
}

func (d Directory) choiceOf(f ipam.PortForward, c Container) Choice {
	choice, node := Choice{PortTarget: c.Target, Network: f.Network}, c.Target.Node
	for _, choice.Selector = range []string{node, QualifiedSelector(c.Target), node + "/" + c.Name, node + "/" + c.Owner} {
		if selected := d.Select(f, choice.Selector); len(selected) == 1 && selected[0].IsSame(c.Target) {
			break
		}
	}
	return choice
}

// Returned reports whether the target that f last left runs again beside the present one, and no operator has chosen
// between them yet. Only the listener's result counts.
func (d Directory) Returned(f ipam.PortForward) (present, former Choice, found bool) {
	h, running := d.HistoryOf(f.ListenPort), d.named(f)
	serving, runs := findTarget(d.Containers(f), h.Present)
	i := slices.IndexFunc(running, func(c Container) bool {
		return d.areInterchangeable(f, h.Former, c.Target) && d.AreNamesakes(f, h.Present, c.Target)
	})
	formerRuns := h.Former.Node != "" && i >= 0
	if f.PinChosen || !runs || !formerRuns {
		return present, former, false
	}
	return d.choiceOf(f, serving), d.choiceOf(f, running[i]), true
}
