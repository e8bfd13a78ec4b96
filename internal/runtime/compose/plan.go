package compose

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
)

// OneOff is what `compose run` changes in a plan.
type OneOff struct {
	Service      string
	Name         string   // of its container; empty: nerdctl picks one
	ServicePorts bool     // publish the file's ports
	UseAliases   bool     // Docker's --use-aliases: it has the service's names
	Publish      []string // more ports, in the short syntax, for Stellar's label
}

// Plan is a project translated for Stellar. Planning cannot fail, so that a project can always
// be taken down; Select reports what keeps a service from starting.
type Plan struct {
	Project  string
	services map[string]*service
	run      *OneOff
}

// NewPlan translates p for nerdctl. run is nil unless the verb is `run`.
func NewPlan(p *Project, run *OneOff) *Plan {
	plan := &Plan{Project: p.Name, services: map[string]*service{}, run: run}
	networks := planNetworks(p, Nerdctl)
	for name := range p.Services {
		plan.services[name] = planService(p, name, networks, run)
	}
	return plan
}

// Services returns the named services that exist, or all if none is named, sorted. With deps it
// adds those that they depend on, as nerdctl does. The owner of a shared network namespace is
// always added.
func (p *Plan) Services(names []string, deps bool) []string {
	if len(names) == 0 {
		return slices.Sorted(maps.Keys(p.services))
	}
	found := map[string]bool{}
	for queue := slices.Clone(names); len(queue) > 0; queue = queue[1:] {
		s := p.services[queue[0]]
		if s == nil || found[s.name] {
			continue
		}
		if owner, _ := p.Owner(s.name); owner != "" {
			queue = append(queue, owner)
		}
		if found[s.name] = true; deps {
			queue = slices.AppendSeq(queue, maps.Keys(s.config.DependsOn))
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// Selection is what some services need on this node.
type Selection struct {
	Networks []Network // sorted by name
	Ports    []Port
	Mappings []string // all that the services publish, as publish.Parse reads them
	Warnings []string // about options that are ignored
}

// Port is a fixed port of the host.
type Port struct {
	publish.Port
	Service string
}

// Select returns what the services, a result of Services, need. The error names everything in
// the file that keeps one of them from starting.
func (p *Plan) Select(services []string) (Selection, error) {
	var sel Selection
	var errs []error
	networks := map[string]*Network{}
	report := func(f findings) { sel.Warnings, errs = append(sel.Warnings, f.warnings...), append(errs, f.errs...) }
	reported := map[*Network]bool{}
	for _, name := range services {
		s := p.services[name]
		for _, n := range s.networks {
			if !reported[n] {
				reported[n] = true
				report(n.findings)
			}
			if other := networks[n.Name]; other == nil || other.External {
				networks[n.Name] = n
			}
		}
		report(s.findings)
		sel.Mappings = append(sel.Mappings, s.mappings...)
		for _, port := range s.fixed {
			i := slices.IndexFunc(sel.Ports, func(other Port) bool { return other.Service != name && other.Overlaps(port) })
			if i >= 0 {
				errs = append(errs, fmt.Errorf("the services %s and %s both publish port %d/%s", sel.Ports[i].Service, name, port.HostPort, port.ProtocolName()))
				break
			}
			sel.Ports = append(sel.Ports, Port{port, name})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		sel.Networks = append(sel.Networks, *networks[name])
	}
	return sel, errors.Join(errs...)
}

// containerSuffix follows PROJECT-SERVICE in the names that nerdctl gives containers.
var containerSuffix = regexp.MustCompile(`-(\d+|run-[0-9a-f]+)$`)

// ServiceOf returns the service whose container has this name, "" if there is none.
func (p *Plan) ServiceOf(container string) string {
	if p.run != nil && container != "" && container == p.run.Name {
		return p.run.Service
	}
	for name, s := range p.services {
		if container != "" && s.config.ContainerName == container {
			return name
		}
	}
	rest, ok := strings.CutPrefix(container, p.Project+"-")
	if name := containerSuffix.ReplaceAllString(rest, ""); ok && name != rest && p.services[name] != nil {
		return name
	}
	return ""
}

// Strict reports whether the service is in networks of Stellar and must not run without them.
func (p *Plan) Strict(service string) bool {
	s := p.services[service]
	return s != nil && len(s.networks) > 0 && s.setting(labels.Strict) != "false"
}

// Owner returns the service whose network namespace a service shares, and the value that its
// containers get for OwnerLabel. Both are empty if it shares none.
func (p *Plan) Owner(service string) (owner, digest string) {
	s := p.services[service]
	if s == nil || s.labels[OwnerLabel] == "" {
		return "", ""
	}
	return strings.TrimPrefix(s.config.NetworkMode, "service:"), s.labels[OwnerLabel]
}

// Profiles returns profiles that enable the services, sorted.
func (p *Plan) Profiles(services []string) []string {
	var profiles []string
	for _, name := range services {
		profiles = append(profiles, p.services[name].config.Profiles...)
	}
	slices.Sort(profiles)
	return slices.Compact(profiles)
}
