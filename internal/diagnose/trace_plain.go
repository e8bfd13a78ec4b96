package diagnose

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/engine/docker/plainnet"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// tracePlain returns the trace between two containers whose path is a plain Docker network, or would be one on a single
// host. Such containers need not have an endpoint. It returns false if the path runs through Stellar's networks.
func (t nameTable) tracePlain(from argument, to string) (api.Trace, bool) {
	if from.err == nil && !from.entry.mayHavePlainNetworks() {
		return api.Trace{}, false
	}
	for _, source := range t.plainSources(from) {
		if traced, ok := t.tracePlainFrom(source, to); ok {
			return traced, true
		}
	}
	return api.Trace{}, false
}

// mayHavePlainNetworks reports whether the entry is a Docker container, or belongs to a project that may have one.
func (e entry) mayHavePlainNetworks() bool {
	return e.project != "" || dockerstate.PlainNamespace(e.ref.Namespace) == dockerstate.Namespace
}

// plainSources returns the containers that the source may mean, this machine's first.
func (t nameTable) plainSources(from argument) []plainnet.Container {
	named := t.containersNamed(from.name)
	isLocal := func(c plainnet.Container) bool { return c.Local }
	if isNotFound(from.err) {
		return prefer(named, isLocal)
	}
	found, isContainer := t.containerAt(from.entry)
	switch {
	case !isContainer:
		return nil
	case found.Local:
		return []plainnet.Container{found}
	}
	return append(filter(named, isLocal), found)
}

// tracePlainFrom is tracePlain for one source.
func (t nameTable) tracePlainFrom(source plainnet.Container, typed string) (api.Trace, bool) {
	if !source.Running || t.lacksOverride(source) {
		return api.Trace{}, false
	}
	targets, ok := t.plainTargets(source, typed)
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
		if gap, ok := t.reports().Containers.Between(source, target); ok && !t.lacksOverride(target) {
			return trace.Unconnected(gap), true
		}
	}
	return api.Trace{}, false
}

// plainTargets returns the containers that the typed destination may mean for a source, those of its project first. It
// returns false if the destination is a node, a client or an outside address.
func (t nameTable) plainTargets(source plainnet.Container, typed string) ([]plainnet.Container, bool) {
	from, err := t.find(source.Container)
	if err != nil {
		from = entry{project: source.Project}
	}
	t = t.seenFrom(from)
	targets := t.containersNamed(typed)
	if at, err := t.findWithServices(typed); err == nil {
		found, ok := t.containerAt(at)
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

// containerAt returns the container of an entry with all its networks. It returns false if the entry is no container.
func (t nameTable) containerAt(at entry) (plainnet.Container, bool) {
	if s := at.service; s != nil {
		if c, ok := t.reports().Containers.Find(s.Node, s.Container); ok {
			return c, true
		}
		return plainnet.Container{Node: s.Node, Local: s.Local, Project: s.Project, Service: s.Service}, true
	}
	if !at.isContainer() {
		return plainnet.Container{}, false
	}
	node := t.nodeName(at.node)
	c, ok := t.reports().Containers.Find(node, at.ref.Container)
	if !ok {
		c = plainnet.Container{
			Node: node, Local: at.node == t.localNode, Name: at.shortName(), Namespace: at.ref.Namespace, Container: at.ref.Container,
			Project: at.project, Running: true,
		}
	}
	c.Networks = slices.Clone(c.Networks)
	for _, e := range t.endpoints {
		if e.node == at.node && e.ref.Container == at.ref.Container {
			c.Networks = append(c.Networks, e.network)
		}
	}
	return c, true
}

// lacksOverride reports whether `stellar check` asks for a `stellar compose up` of the container's project. A trace
// then gives that fix too.
func (t nameTable) lacksOverride(c plainnet.Container) bool {
	return slices.ContainsFunc(t.services(), func(s api.ServiceInstance) bool {
		isContainer := s.Node == c.Node && s.Container == c.Container
		return isContainer && s.Problem != nil && s.Problem.Code == cause.ComposeOverride
	})
}
