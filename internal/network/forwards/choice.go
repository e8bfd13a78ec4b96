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
	Selector string // the value of `port add --pin` that selects the target
	Owner    string // one of the target's containers, as in zone.Host
}

// A selector is NODE or NODE/QUALIFIER. If the qualifier matches several containers of the node in different ways, the
// first of these ways wins, so that each target has a selector.
const (
	matchesName      = iota // the name of an external service, or of a container without a project
	matchesProject          // the name of a project
	matchesContainer        // another name of one container, or NAMESPACE/ID
	matchesNothing
)

// match returns the way in which a selector matches a host. The empty selector matches each host.
func (d Directory) match(selector string, h zone.Host) int {
	node, qualifier, isQualified := strings.Cut(selector, "/")
	is := func(name string) bool { return name != "" && strings.EqualFold(name, qualifier) }
	switch {
	case selector != "" && !strings.EqualFold(node, d.ByID(h.Node).Name):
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

// Select returns the running targets of f's name that a selector stands for, or all of them for the empty selector. Of
// several replicas it returns the first. It ignores the pin of f.
func (d Directory) Select(f ipam.PortForward, selector string) (all []Choice) {
	for _, c := range d.selected(f, selector) {
		all = append(all, d.choiceOf(f, c))
	}
	return all
}

// selected returns one container for each target of Select.
func (d Directory) selected(f ipam.PortForward, selector string) (all []Container) {
	running, best := d.named(f), matchesContainer
	for _, c := range running {
		best = min(best, d.match(selector, c.Host))
	}
	for _, c := range running {
		isReplica := func(listed Container) bool {
			f.PortPin = ipam.PortPin{Pin: listed.Target}
			return d.admits(f, c.Host)
		}
		if d.match(selector, c.Host) == best && !slices.ContainsFunc(all, isReplica) {
			all = append(all, c)
		}
	}
	return all
}

// QualifiedSelector returns NODE/PROJECT or NODE/NAME for a target, which need not run.
func QualifiedSelector(t ipam.PortTarget) string { return t.Node + "/" + cmp.Or(t.Project, t.Name) }

// choiceOf returns the target of a container with its selector. The selector is never a bare node, which could stand for
// another target by the time that the user types it.
func (d Directory) choiceOf(f ipam.PortForward, c Container) Choice {
	choice, node := Choice{PortTarget: c.Target, Network: f.Network, Owner: c.Owner}, c.Target.Node
	for _, choice.Selector = range []string{QualifiedSelector(c.Target), node + "/" + c.Name, node + "/" + c.Owner} {
		if selected := d.selected(f, choice.Selector); len(selected) == 1 && selected[0].Target.IsSame(c.Target) {
			break
		}
	}
	return choice
}
