package traefik

import (
	"slices"
	"strings"
)

// dockerProvider is the suffix with which a reference may name Traefik's Docker provider.
const dockerProvider = "@docker"

// referredKind returns the kind of definition to which an option refers, or "" if the option is no reference.
func referredKind(option string) string {
	switch option {
	case "middlewares", "chain.middlewares":
		return middlewareKind
	case "service", "errors.service", "tap.request.service", "tap.response.service":
		return serviceKind
	}
	return ""
}

// referredName returns the name to which one item of a reference leads. It returns false for the name of another
// provider, such as "sso@file".
func referredName(protocol, kind, item string) (Name, bool) {
	short := strings.TrimSuffix(item, dockerProvider)
	return newName(protocol, kind, short), !strings.Contains(short, "@")
}

func (d *definition) usedMiddlewares() (used []Name) {
	for _, item := range slices.Concat(splitList(d.option("middlewares")), splitList(d.option("chain.middlewares"))) {
		if name, ok := referredName(d.name.protocol(), middlewareKind, item); ok {
			used = append(used, name)
		}
	}
	return used
}

// target is the result of resolving a reference. If no container defines the name, only name is set.
type target struct {
	name        Name
	group       *group
	leftOut     *LeftOut // Only a container outside the network has the definition that the reference means.
	isAmbiguous bool     // Other machines define the name in different ways.
}

// mustRefuse reports whether requests must be refused, because the meant definition is unavailable or unknown.
func (t target) mustRefuse() bool { return t.leftOut != nil || t.isAmbiguous }

// isDownFor reports whether Traefik lacks the target right now, because none of the target's containers is ready. The
// result is false if Traefik lacks the referring group too, and the two have a container in common.
func (t target) isDownFor(from *group) bool {
	if t.group == nil || t.group.isConfigured() {
		return false
	}
	sharesContainer := slices.ContainsFunc(t.group.definitions, func(d owned) bool { return from.hasContainer(d.container) })
	return from.isConfigured() || !sharesContainer
}

// id returns a text that is equal for two references that lead to the same definitions.
func (t target) id() string {
	switch {
	case t.group != nil:
		return t.name.Short() + " on " + string(t.group.nodes[0])
	case t.mustRefuse():
		return t.name.Short() + " refused"
	}
	return t.name.Short()
}

// resolve finds the definition that the containers of a group mean by a name. All machines of the group get the same
// result, or else Traefik would delete the group's definitions for being different.
func (ns *namespace) resolve(name Name, from *group) target {
	groups, leftOut := ns.groups[name], ns.leftOut[name]
	for _, node := range from.nodes {
		if own := ns.groupOf(name, node); own != nil {
			return target{name: name, group: own}
		}
		// Another machine's middleware of the same name must not replace the machine's own login.
		i := slices.IndexFunc(leftOut, func(l LeftOut) bool { return l.Node == node && !l.IsCopied })
		if i >= 0 && ns.Connected {
			return target{name: name, leftOut: &leftOut[i]}
		}
	}
	switch {
	case len(groups) == 0 && len(leftOut) > 0:
		return target{name: name, leftOut: &leftOut[0]}
	case len(groups) == 0:
		return target{name: name}
	}
	for _, g := range groups {
		if ns.shareNames(from.identities, g.identities) {
			return target{name: name, group: g}
		}
	}
	owner := ns.ownerOf(name)
	return target{name: name, group: owner, isAmbiguous: owner == nil}
}

// translate returns the value of one of a group's options with its references replaced. The function rename returns the
// new short name of a router's, a chain's or a service's reference. A value that needs no change keeps its spelling.
func (ns *namespace) translate(from *group, option, value string, rename func(Name) string) string {
	if slices.Contains(urlOptions, option) {
		return ns.translateURL(from, option, value)
	}
	kind := referredKind(option)
	if kind == "" {
		return value
	}
	items, changed := splitList(value), false
	for i, item := range items {
		name, ok := referredName(from.name.protocol(), kind, item)
		if !ok {
			continue
		}
		if short := rename(name); short != name.Short() {
			items[i], changed = short, true
		}
	}
	if !changed {
		return value
	}
	return strings.Join(items, ",")
}
