package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
)

// Plan is a compose project translated for Stellar. Building a Plan never fails, so `down` works even for an invalid
// project. The Select method reports the errors instead.
type Plan struct {
	Project  string
	services map[string]*Service // the services and the jobs, whose names compose keeps distinct
	volumes  map[string]SourceConfig
	run      *OneOff
}

// NewPlan translates a compose project into a Plan. `run` is nil unless the command is `compose run`.
//
// Two callbacks apply the engine-specific settings. The `network` callback is called for each network that the project
// creates, and may be nil. The `service` callback is called for each service and job.
func NewPlan(p *Project, run *OneOff, network func(*Network, NetworkConfig), service func(*Service)) *Plan {
	plan := &Plan{Project: p.Name, services: map[string]*Service{}, volumes: p.Volumes, run: run}
	networks := planNetworks(p, network)
	add := func(kind, name string, config ServiceConfig) {
		s := &Service{Name: name, Config: config, Job: kind == "job", Labels: map[string]string{}, declared: networks}
		s.subject = kind + " " + name
		plan.services[name] = s
		if run != nil && run.Service == name {
			s.Run = run
		}
		service(s)
		if len(s.Networks) == 0 {
			return
		}
		if s.Run != nil && !s.Run.UseAliases {
			s.hideFromPeers()
		}
		s.checkLabels()
	}
	for name, config := range p.Services {
		add("service", name, config)
	}
	for name, config := range p.Jobs {
		add("job", name, config)
	}
	return plan
}

// Services expands names into a sorted list of services:
//   - If no names are given, all services are returned, and no job.
//   - Unknown names are dropped.
//   - If deps is true, direct and indirect dependencies are added.
//   - A service with `network_mode: service:X` always brings in X.
func (p *Plan) Services(names []string, deps bool) []string {
	if len(names) == 0 {
		return filter(slices.Sorted(maps.Keys(p.services)), p.isService)
	}
	found := map[string]bool{}
	for queue := slices.Clone(names); len(queue) > 0; queue = queue[1:] {
		s := p.services[queue[0]]
		if s == nil || found[s.Name] {
			continue
		}
		if s.Owner != "" {
			queue = append(queue, s.Owner)
		}
		found[s.Name] = true
		if deps {
			queue = slices.AppendSeq(queue, maps.Keys(s.Config.DependsOn))
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// Selection lists the networks, ports and addresses that a set of services needs on this node.
type Selection struct {
	Networks []Network // sorted by name
	Ports    []Port
	Mappings []string // all port mappings of the services, in the syntax of publish.Parse
	// Addresses are the services' fixed IP addresses, keyed by network name.
	Addresses map[string][]netip.Addr
	Warnings  []string // warnings about compose options that Stellar ignores
}

// Port is a fixed host port, together with the service that publishes it.
type Port struct {
	publish.Port
	Service string
}

// Select returns the networks, ports and addresses that the services need. All services must exist in the plan. The
// error lists every problem in the compose file that prevents one of the services from starting.
func (p *Plan) Select(services []string) (Selection, error) {
	sel := Selection{Addresses: map[string][]netip.Addr{}}
	var errs []error
	networks := map[string]*Network{}
	report := func(f findings) { sel.Warnings, errs = append(sel.Warnings, f.warnings...), append(errs, f.errs...) }
	reported := map[*Network]bool{}
	for _, name := range services {
		s := p.services[name]
		for i, n := range s.Networks {
			if !reported[n] {
				reported[n] = true
				report(n.findings)
			}
			fixed := cmp.Or(s.Labels[labels.IP+"."+n.Name], s.Setting(labels.IP+"."+n.Name))
			if i == 0 {
				fixed = cmp.Or(fixed, s.Setting(labels.IP))
			}
			if addr, err := netip.ParseAddr(fixed); err == nil {
				sel.Addresses[n.Name] = append(sel.Addresses[n.Name], addr)
			}
			if other := networks[n.Name]; other == nil || other.External {
				networks[n.Name] = n
			}
		}
		report(s.findings)
		sel.Mappings = append(sel.Mappings, s.Mappings...)
		for _, port := range s.Fixed {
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

// containerSuffix matches the end of a generated container name, such as "-1" in shop-web-1 or "-run-1f" in
// shop-web-run-1f.
var containerSuffix = regexp.MustCompile(`-(\d+|run-[0-9a-f]+)$`)

// ServiceOf returns the service whose container has this name, or "" if there is none.
func (p *Plan) ServiceOf(container string) string {
	if p.run != nil && container != "" && container == p.run.Name {
		return p.run.Service
	}
	for name, s := range p.services {
		if container != "" && s.Config.ContainerName == container {
			return name
		}
	}
	rest, ok := strings.CutPrefix(container, p.Project+"-")
	if name := containerSuffix.ReplaceAllString(rest, ""); ok && name != rest && p.services[name] != nil {
		return name
	}
	return ""
}

// Has reports whether the service or job exists and its profile is enabled.
func (p *Plan) Has(service string) bool { return p.services[service] != nil }

// Owner returns X for a service with `network_mode: service:X` or an equivalent setting. It returns "" if the service
// does not use another service's network namespace.
func (p *Plan) Owner(service string) string {
	if s := p.services[service]; s != nil {
		return s.Owner
	}
	return ""
}

// Dependencies returns the service's depends_on entries, sorted by name. It includes only the entries whose target is
// in the list `among`.
func (p *Plan) Dependencies(service string, among []string) (list []Dependency) {
	all := p.services[service].Config.DependsOn
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if slices.Contains(among, name) {
			d := all[name]
			d.Service = name
			list = append(list, d)
		}
	}
	return list
}

// Dependents returns the other services that depend directly or indirectly on the given services. It follows only the
// depends_on entries for which match returns true. The result is sorted.
func (p *Plan) Dependents(services []string, match func(service string, d Dependency) bool) []string {
	found := slices.Clone(services)
	for i := 0; i < len(found); i++ {
		for _, name := range p.Services(nil, false) {
			if d := p.Dependencies(name, found[i:i+1]); len(d) > 0 && match(name, d[0]) && !slices.Contains(found, name) {
				found = append(found, name)
			}
		}
	}
	return slices.Sorted(slices.Values(found[len(services):]))
}

// Image returns the name of a service's image. The default is PROJECT-SERVICE, as in nerdctl.
func (p *Plan) Image(service string) string {
	return cmp.Or(p.services[service].Config.Image, p.Project+"-"+service)
}

// Replicas returns the number of containers that the compose file requests for a service.
func (p *Plan) Replicas(service string) int {
	c := p.services[service].Config
	return *cmp.Or(c.Scale, c.Deploy.Replicas, new(1))
}

// ContainerNames returns the container names of a service that runs the given number of replicas.
func (p *Plan) ContainerNames(service string, replicas int) (names []string) {
	for i := range replicas {
		names = append(names, ContainerName(p.Project, service, p.services[service].Config, i+1))
	}
	return names
}

// Sidecars returns the other services that share the network namespace of one of the given services, sorted.
func (p *Plan) Sidecars(services []string) []string {
	return p.Dependents(services, func(service string, dep Dependency) bool { return p.Owner(service) == dep.Service })
}
