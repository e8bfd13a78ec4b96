package zone

import (
	"cmp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/ipam"
)

// MaxChoices is the maximum number of owners that a message names.
const MaxChoices = 4

// Choice is an owner to which an operator can pin a forwarded port or a record.
type Choice struct {
	ipam.NameOwner
	Network  string
	Selector string // the value of --pin that selects the owner
	Owner    string // one of the owner's containers, as in Host
}

// A selector is NODE or NODE/QUALIFIER. If the qualifier matches several containers of the node in different ways, the
// first of these ways wins, so that each owner has a selector.
const (
	matchesName      = iota // the name of an external service, or of a container without a project
	matchesProject          // the name of a project
	matchesContainer        // another name of one container, or NAMESPACE/ID
	matchesNothing
)

// match returns the way in which a selector matches a host. The empty selector matches each host.
func (o Owners) match(selector string, h *Host) int {
	node, qualifier, isQualified := strings.Cut(selector, "/")
	is := func(name string) bool { return name != "" && strings.EqualFold(name, qualifier) }
	switch {
	case selector != "" && !strings.EqualFold(node, o.Nodes.NodeName(h.Node)):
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
func (o Owners) Matches(selector string, h *Host) bool { return o.match(selector, h) != matchesNothing }

// Select returns the owners of the given hosts that a selector stands for, or all of them for the empty selector. The
// first of an owner's replicas describes that owner.
func (o Owners) Select(hosts []Host, selector string) (all []Choice) {
	for _, h := range o.selected(hosts, selector) {
		all = append(all, o.ChoiceOf(h, hosts))
	}
	return all
}

// selected returns one host for each owner of Select.
func (o Owners) selected(hosts []Host, selector string) (all []*Host) {
	best := matchesContainer
	for i := range hosts {
		best = min(best, o.match(selector, &hosts[i]))
	}
	for i := range hosts {
		h := &hosts[i]
		isReplica := func(listed *Host) bool { return o.Includes(o.Of(listed), h) }
		if o.match(selector, h) == best && !slices.ContainsFunc(all, isReplica) {
			all = append(all, h)
		}
	}
	return all
}

// ChoiceOf returns the owner of h, with the selector that tells it from the other owners of hosts. The selector is never a
// bare node, which could stand for another owner by the time that the user types it.
func (o Owners) ChoiceOf(h *Host, hosts []Host) Choice {
	c := Choice{NameOwner: o.Of(h), Network: h.Network, Owner: h.Owner}
	for _, c.Selector = range []string{QualifiedSelector(c.NameOwner), c.Node + "/" + h.Name, c.Node + "/" + h.Owner} {
		if selected := o.selected(hosts, c.Selector); len(selected) == 1 && o.Of(selected[0]).IsSame(c.NameOwner) {
			break
		}
	}
	return c
}

// QualifiedSelector returns NODE/PROJECT or NODE/NAME for an owner, which need not run.
func QualifiedSelector(owner ipam.NameOwner) string {
	return owner.Node + "/" + cmp.Or(owner.Project, owner.Name)
}

// SelectorNames reports whether a selector stands for a pinned owner, which need not run.
func SelectorNames(selector string, owner ipam.NameOwner) bool {
	return strings.EqualFold(selector, owner.Node) || strings.EqualFold(selector, QualifiedSelector(owner))
}

// PinFlag returns the flag --pin with a selector, after a space.
func PinFlag(selector string) string { return " --pin " + shellescape.Quote(selector) }

// SelectorHint names the flag that selects each owner. It has no whole command, because the user may have typed further
// flags, such as --allow-from.
func SelectorHint(choices []Choice) string {
	var fixes []string
	for _, c := range choices[:min(len(choices), MaxChoices)] {
		fixes = append(fixes, "for "+c.String()+", use"+PinFlag(c.Selector))
	}
	return strings.Join(fixes, "; or ")
}
