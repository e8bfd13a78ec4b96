package diagnose

import (
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/engine/docker/plainnet"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// tracePlain returns the trace between two containers whose path is a plain Docker network, or would be one on a single
// host. Such containers need not have an endpoint. It returns false if the path runs through Stellar's networks.
func (d directory) tracePlain(from, to string) (api.Trace, bool) {
	at, err := d.findWithServices(from)
	if err == nil && !at.mayHavePlainNetworks() {
		return api.Trace{}, false
	}
	for _, source := range d.plainSources(from, at, err) {
		if t, ok := d.tracePlainFrom(source, to); ok {
			return t, true
		}
	}
	return api.Trace{}, false
}

// mayHavePlainNetworks reports whether the place is a Docker container, or belongs to a project that may have one.
func (p place) mayHavePlainNetworks() bool {
	return p.project != "" || dockerstate.PlainNamespace(p.ref.Namespace) == dockerstate.Namespace
}

// plainSources returns the containers that the typed source may mean, this machine's first. at and err are the result
// of findWithServices for that name.
func (d directory) plainSources(typed string, at place, err error) []plainnet.Container {
	named := d.containersNamed(typed)
	local := filter(named, func(c plainnet.Container) bool { return c.Local })
	found, ok := d.containerAt(at)
	switch {
	case err == nil && ok && found.Local:
		return []plainnet.Container{found}
	case err == nil && ok:
		return append(local, found)
	case isNotFound(err) && len(local) == 0:
		return named
	case isNotFound(err):
		return local
	}
	return nil
}

// tracePlainFrom is tracePlain for one source.
func (d directory) tracePlainFrom(source plainnet.Container, typed string) (api.Trace, bool) {
	if !source.Running || d.lacksOverride(source) {
		return api.Trace{}, false
	}
	targets, ok := d.plainTargets(source, typed)
	if !ok {
		return api.Trace{}, false
	}
	isInCluster := func(c plainnet.Container) bool { return plainnet.Shared(source.Networks, c.Networks) != "" }
	neighbours := filter(targets, func(c plainnet.Container) bool {
		return c.Node == source.Node && plainnet.Shared(source.PlainNetworks, c.PlainNetworks) != ""
	})
	if slices.ContainsFunc(neighbours, isInCluster) {
		return api.Trace{}, false
	}
	if i := slices.IndexFunc(neighbours, func(c plainnet.Container) bool { return c.Running }); i >= 0 {
		return trace.InPlainNetwork(source, neighbours[i]), true
	}
	if slices.ContainsFunc(targets, isInCluster) {
		return api.Trace{}, false
	}
	if len(neighbours) > 0 {
		return trace.InPlainNetwork(source, neighbours[0]), true
	}
	for _, target := range targets {
		if gap, ok := d.containers().Between(source, target); ok && !d.lacksOverride(target) {
			return trace.Unconnected(gap), true
		}
	}
	return api.Trace{}, false
}

// plainTargets returns the containers that the typed destination may mean for a source, those of its project first. It
// returns false if the destination is a node, a client or an outside address.
func (d directory) plainTargets(source plainnet.Container, typed string) ([]plainnet.Container, bool) {
	d.asker = place{name: source.Name, project: source.Project}
	if at, err := d.find(source.Container); err == nil {
		d.asker = at
	}
	targets := d.containersNamed(typed)
	if at, err := d.findWithServices(typed); err == nil {
		found, ok := d.containerAt(at)
		if !ok {
			return nil, false
		}
		targets = append(targets, found)
	}
	targets = filter(targets, func(c plainnet.Container) bool { return c.Container != source.Container })
	isRelated := func(c plainnet.Container) bool { return c.Project == source.Project }
	isUnrelated := func(c plainnet.Container) bool { return !isRelated(c) }
	return slices.Concat(filter(targets, isRelated), filter(targets, isUnrelated)), true
}

// containersNamed returns the containers with the typed name, service name or ID.
func (d directory) containersNamed(typed string) []plainnet.Container {
	want := api.ParseEndpointRef(typed)
	return filter(d.containers(), func(c plainnet.Container) bool {
		if want.Container == "" || want.Namespace != "" && want.Namespace != c.Namespace {
			return false
		}
		fit := server.FitOf(want.Container, c.Container, c.Name, "")
		if fit == server.FitBeginning && len(want.Container) < shortIDLength {
			fit = server.NoFit
		}
		return fit != server.NoFit || strings.EqualFold(want.Container, c.Service)
	})
}

// containerAt returns the container of a place with all its networks. It returns false if the place is no container.
func (d directory) containerAt(at place) (plainnet.Container, bool) {
	if s := at.service; s != nil {
		if c, ok := d.containers().Find(s.Node, s.Container); ok {
			return c, true
		}
		return plainnet.Container{Node: s.Node, Local: s.Local, Project: s.Project, Service: s.Service}, true
	}
	if at.ref == (api.EndpointRef{}) {
		return plainnet.Container{}, false
	}
	node := d.nodeName(at.node)
	c, ok := d.containers().Find(node, at.ref.Container)
	if !ok {
		c = plainnet.Container{
			Node: node, Local: at.node == d.preferred, Name: at.shortName(), Namespace: at.ref.Namespace, Container: at.ref.Container,
			Project: at.project, Running: true,
		}
	}
	c.Networks = slices.Clone(c.Networks)
	for _, e := range d.endpoints {
		if e.node == at.node && e.ref.Container == at.ref.Container {
			c.Networks = append(c.Networks, e.network)
		}
	}
	return c, true
}

// lacksOverride reports whether `stellar check` asks for a `stellar compose up` of the container's project. A trace
// then gives that fix too.
func (d directory) lacksOverride(c plainnet.Container) bool {
	return slices.ContainsFunc(d.services(), func(s api.ServiceInstance) bool {
		isContainer := s.Node == c.Node && s.Container == c.Container
		return isContainer && s.Problem != nil && s.Problem.Code == cause.ComposeOverride
	})
}
