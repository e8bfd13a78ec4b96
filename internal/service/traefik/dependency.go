package traefik

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

const (
	transportOption = "loadbalancer.serverstransport"
	// maxNamedRouters limits the routers that one finding names. All apps of a machine often use the same middleware.
	maxNamedRouters = 8
)

// Dependency is something that labels name, but that only Traefik's own configuration can supply. Exactly one of
// definition, plugin and usersFile is set.
type Dependency struct {
	subject    string // such as "the middleware lan-only@file"
	definition Name   // a definition of the file provider
	plugin     string // a plugin's name, in lower case
	usersFile  string // a path in Traefik's file system; as a label's value, it appears in no finding
}

// Dependents lists the routers of one machine that have a Dependency.
type Dependents struct {
	Dependency
	nodeName string
	isRemote bool
	// mayHaveTraefik is false if the routers' machine is known to run no Traefik, and so has no definition of its own.
	mayHaveTraefik bool
	routers        []string // such as "admin of vault"
	// areGuarded is true if the requests of all these routers are refused while the dependency is missing.
	areGuarded bool
}

// Installation is the configuration of a running Traefik, apart from the labels.
type Installation struct {
	Static Static
	Files  Files
	// HasFile reports whether Traefik's file system has a path.
	HasFile func(path string) (exists, isKnown bool)
}

// dependents returns what the routers of the running containers need from Traefik's own configuration.
func (ns *namespace) dependents(routers []servedRouter, guards map[*container][]guard) (all []*Dependents) {
	type key struct {
		Dependency
		nodeName string
	}
	byKey := map[key]*Dependents{}
	for _, r := range routers {
		if !ns.isActive(r) {
			continue
		}
		label := fmt.Sprintf("%.128s of %.128s", r.name.Short(), r.container.Name)
		mayLoseTie := slices.ContainsFunc(guards[r.container], func(g guard) bool { return g.router.definition == r.definition && g.isTied })
		for _, dependency := range ns.dependenciesOf(r) {
			k := key{dependency, r.container.NodeName}
			if byKey[k] == nil {
				byKey[k] = &Dependents{
					Dependency: dependency, nodeName: k.nodeName, isRemote: r.isRemote, areGuarded: r.isRemote,
					mayHaveTraefik: !slices.Contains(ns.WithoutTraefik, r.container.Node),
				}
				all = append(all, byKey[k])
			}
			byKey[k].routers = append(byKey[k].routers, label)
			byKey[k].areGuarded = byKey[k].areGuarded && r.name.protocol() == httpProtocol && !mayLoseTie
		}
	}
	return all
}

// dependenciesOf returns the dependencies of a router, of its service and of its middlewares. They may repeat.
func (ns *namespace) dependenciesOf(r servedRouter) []Dependency {
	all := r.dependencies()
	for _, t := range ns.targetsOf(r.owned) {
		if t.group == nil {
			continue
		}
		// Traefik requires the definitions of a group to be equal, so the first running container stands for all.
		if i := slices.IndexFunc(t.group.definitions, func(d owned) bool { return d.container.isConfigured() }); i >= 0 {
			all = append(all, t.group.definitions[i].dependencies()...)
		}
	}
	return all
}

func (d *definition) dependencies() (all []Dependency) {
	for _, option := range slices.Sorted(maps.Keys(d.options)) {
		value := d.option(option)
		switch section, rest, _ := strings.Cut(option, "."); {
		case referredKind(option) == middlewareKind:
			all = append(all, fileDependencies("middleware", d.name.protocol(), middlewareKind, value)...)
		case referredKind(option) == serviceKind:
			all = append(all, fileDependencies("service", d.name.protocol(), serviceKind, value)...)
		case option == transportOption:
			all = append(all, fileDependencies("servers transport", d.name.protocol(), "serverstransports", value)...)
		case option == "tls.options":
			all = append(all, fileDependencies("TLS option", "tls", "options", value)...)
		case section == "plugin":
			plugin, _, _ := strings.Cut(rest, ".")
			all = append(all, Dependency{subject: fmt.Sprintf("the plugin %.128s", plugin), plugin: plugin})
		case rest == "usersfile" && value != "":
			all = append(all, Dependency{subject: fmt.Sprintf("the usersFile of the middleware %.128s", d.name.Short()), usersFile: value})
		}
	}
	return all
}

// fileDependencies returns the items of a list of references that name the file provider.
func fileDependencies(noun, protocol, kind, references string) (all []Dependency) {
	for _, item := range splitList(references) {
		if short, isInFile := strings.CutSuffix(item, fileProvider); isInFile {
			all = append(all, Dependency{subject: fmt.Sprintf("the %s %.128s", noun, item), definition: newName(protocol, kind, short)})
		}
	}
	return all
}

func (i Installation) supplies(d Dependency) (exists, isKnown bool) {
	switch {
	case i.Static == nil:
		return false, false
	case d.usersFile != "":
		return i.HasFile(d.usersFile)
	case d.plugin != "":
		return i.Static.hasSection("experimental.plugins."+d.plugin) || i.Static.hasSection("experimental.localplugins."+d.plugin), true
	}
	_, exists = i.Files.names[d.definition]
	return exists, exists || !i.Files.IsPartial
}

// Examine says whether this Traefik supplies what the routers need. A router of Traefik's own machine causes a finding
// only if its dependency is missing. A malformed file is always a finding, and stands for all definitions in files.
func (i Installation) Examine(dependents []*Dependents) (findings []cause.Finding) {
	for _, path := range i.Files.Malformed {
		findings = append(findings, warning(
			fmt.Sprintf("the file %.200s of this node's Traefik is malformed, so Traefik loads none of the files of its file provider", path),
			"correct the error that Traefik's log names",
		))
	}
	for _, d := range dependents {
		switch exists, isKnown := i.supplies(d.Dependency); {
		case d.definition != "" && len(i.Files.Malformed) > 0:
		case isKnown && !exists:
			f := d.missing()
			if i.Static["providers.docker.constraints"] != "" {
				f = note(f.Message, f.Mend) // The constraints may exclude these routers on purpose.
			}
			findings = append(findings, f)
		case !d.isRemote:
		case !isKnown:
			findings = append(findings, note(
				d.usage()+", and Stellar cannot tell from the configuration whether this node's Traefik has it",
				"look for errors of routers in the log of this node's Traefik",
			))
		case i.Files.names[d.definition] == UnwatchedChange:
			findings = append(findings, note(
				d.usage()+", whose file has changed since this node's Traefik started, and Traefik does not watch that file",
				"restart Traefik",
			))
		case d.plugin == "" && d.mayHaveTraefik:
			findings = append(findings, note(
				d.usage()+", and this node's Traefik applies its own definition of it",
				"if node "+d.nodeName+" has a Traefik too, compare the two definitions",
			))
		}
	}
	return findings
}

func (d *Dependents) missing() cause.Finding {
	effect := "Traefik drops each router that uses it, and other routers may serve the requests without it"
	if d.areGuarded {
		effect = "each router that uses it refuses every request"
	}
	fix := "define " + d.subject + " in the file provider of this node's Traefik"
	switch {
	case d.plugin != "":
		fix = "add " + d.subject + " to the static configuration of this node's Traefik, and restart Traefik"
	case d.usersFile != "":
		fix = "mount that file in this node's Traefik, at the path that the middleware's label names"
	}
	return refusal(d.usage()+", which this node's Traefik lacks, so "+effect, fix)
}

// DependencyNotes names the routers that depend on Traefik's own configuration, for a machine that runs no Traefik yet.
func DependencyNotes(dependents []*Dependents) (notes []cause.Finding) {
	for _, d := range dependents {
		notes = append(notes, note(
			d.usage()+", which is not in labels, so a Traefik on another node applies its own definition, or refuses the requests if it has none",
			"give each Traefik that reads a discovery socket the same definition",
		))
	}
	return notes
}

// usage returns a clause such as "the router admin of vault on node home uses the middleware lan-only@file".
func (d *Dependents) usage() string {
	routers := slices.Compact(slices.Sorted(slices.Values(d.routers)))
	if len(routers) == 1 {
		return fmt.Sprintf("the router %s on node %s uses %s", routers[0], d.nodeName, d.subject)
	}
	list := strings.Join(routers[:min(len(routers), maxNamedRouters)], ", ")
	if more := len(routers) - maxNamedRouters; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("the routers %s on node %s use %s", list, d.nodeName, d.subject)
}
