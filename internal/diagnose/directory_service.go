package diagnose

import (
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/service/inventory"
)

// findWithServices resolves a name that the user has typed. Unlike d.find, it also finds a compose service that has no
// network endpoint. For such a service, only the result's name, project and service fields are set.
//
// If several containers match, the rules of Stellar's DNS apply:
//   - Prefer a service in the same project as the trace's source (d.asker).
//   - For the source itself, prefer this machine's service to another project's.
//   - Among replicas, prefer the healthiest.
func (d directory) findWithServices(typed string) (place, error) {
	at, err := d.find(typed)
	if err == nil && d.canSkipServiceLookup(typed, at) {
		return at, nil
	}
	named := filter(d.services(), func(s api.ServiceInstance) bool { return namesService(typed, s) })
	switch preferred := d.preferredByAsker(typed, named); {
	case len(preferred) > 0:
		named = preferred
		d.endpoints = filter(d.endpoints, func(e place) bool { return d.belongsToAny(e, preferred) })
	case err == nil:
		named = filter(named, func(s api.ServiceInstance) bool { return s.Project == at.project })
	}
	if len(named) == 0 {
		return at, err
	}
	if slices.ContainsFunc(named, func(s api.ServiceInstance) bool { return !sameService(s, named[0]) }) {
		if isNotFound(err) {
			err = ambiguousService(typed, named)
		}
		return at, err
	}
	return d.findInstance(typed, named)
}

// preferredByAsker narrows the matching instances to the ones closest to the trace's source (d.asker). It looks first
// in the source's project, then in the source's networks.
func (d directory) preferredByAsker(typed string, named []api.ServiceInstance) []api.ServiceInstance {
	own := filter(named, func(s api.ServiceInstance) bool {
		return s.Project == d.asker.project && strings.EqualFold(s.Service, typed)
	})
	if len(own) > 0 {
		return own
	}
	if isSource := d.asker.name == "" && d.asker.project == ""; isSource && d.preferred != "" {
		return d.withLocalProjects(typed, named)
	}
	askerIsIn := func(network string) bool {
		return slices.ContainsFunc(d.asker.alternatives(), func(e place) bool { return e.network == network })
	}
	// If an endpoint in the source's networks already matches the name, do not override that match.
	if slices.ContainsFunc(d.endpoints, func(e place) bool { return askerIsIn(e.network) && e.fit(typed) != server.NoFit }) {
		return nil
	}
	return filter(named, func(s api.ServiceInstance) bool { return slices.ContainsFunc(s.Networks, askerIsIn) })
}

// withLocalProjects keeps the instances of the services that have a container on the preferred node. It returns nil if
// an endpoint of that node already has the typed name.
func (d directory) withLocalProjects(typed string, named []api.ServiceInstance) []api.ServiceInstance {
	if slices.ContainsFunc(d.endpoints, func(e place) bool { return e.node == d.preferred && e.fit(typed) != server.NoFit }) {
		return nil
	}
	local := filter(named, func(s api.ServiceInstance) bool { return s.Node == d.nodeName(d.preferred) && s.Container != "" })
	return filter(named, func(s api.ServiceInstance) bool {
		return slices.ContainsFunc(local, func(own api.ServiceInstance) bool { return sameService(own, s) })
	})
}

// canSkipServiceLookup reports whether the caller can use at without asking the nodes for their compose services. at is
// the match that d.find returned for the user's input, typed.
//
// A compose service cannot be a better match in these cases:
//   - The user typed an address.
//   - The match is not a container.
//   - Neither the match nor the trace's source belongs to a compose project.
func (d directory) canSkipServiceLookup(typed string, at place) bool {
	_, notAddress := api.ParseAddress(typed)
	isContainer := at.ref != api.EndpointRef{}
	outsideProjects := at.project == "" && d.asker.project == ""
	return notAddress == nil || !isContainer || outsideProjects
}

// findInstance resolves the typed name to the most usable of the instances, which all belong to the same service.
func (d directory) findInstance(typed string, instances []api.ServiceInstance) (place, error) {
	best := slices.MinFunc(instances, inventory.CompareUsability)
	worse := filter(instances, func(s api.ServiceInstance) bool { return inventory.CompareUsability(s, best) > 0 })
	d.endpoints = filter(d.endpoints, func(e place) bool { return !d.belongsToAny(e, worse) })
	at, err := d.find(typed)
	if isNotFound(err) && best.Container != "" {
		at, err = d.find(best.Container) // No endpoint matches the typed name, so try the container's ID.
	}
	if isNotFound(err) {
		return place{name: typed, project: best.Project, service: &best}, nil
	}
	return at, err
}

// serviceAt returns the compose service instance for a resolved container, or nil if no node reports such an instance.
func (d directory) serviceAt(at place) *api.ServiceInstance {
	if at.service != nil || at.project == "" {
		return at.service
	}
	for _, s := range d.services() {
		if s.Container == at.ref.Container && s.Node == d.nodeName(at.node) {
			return &s
		}
	}
	return nil
}

// belongsToAny reports whether the endpoint belongs to one of the instances. Instances on an unreachable node have no
// container ID, so they are matched by node, project and service name instead.
func (d directory) belongsToAny(e place, instances []api.ServiceInstance) bool {
	return slices.ContainsFunc(instances, func(s api.ServiceInstance) bool {
		if s.Container != "" {
			return s.Container == e.ref.Container
		}
		hasName := e.project == s.Project && e.fit(s.Service) != server.NoFit
		return hasName && s.Node == d.nodeName(e.node)
	})
}

// namesService reports whether the typed name refers to the instance. The accepted forms are SERVICE, SERVICE.NETWORK,
// the container's name and the container's ID.
func namesService(typed string, s api.ServiceInstance) bool {
	want := api.ParseEndpointRef(typed)
	if want.Namespace != "" && want.Namespace != s.Namespace {
		return false
	}
	if strings.EqualFold(want.Container, s.Service) {
		return true
	}
	var dnsName string
	if labels := strings.Split(strings.ToLower(want.Container), "."); len(labels) > 1 {
		network := labels[1]
		// A service without a container reports no networks. In that case, accept any network of the service's project.
		// The names of these networks begin with "PROJECT-".
		wasInNetwork := len(s.Networks) == 0 && strings.HasPrefix(network, s.Project+"-")
		if wasInNetwork || slices.Contains(s.Networks, network) {
			dnsName = zone.FullName(s.Service, "", network)
		}
	}
	fit := server.FitOf(want.Container, s.Container, s.Name, dnsName)
	if fit == server.FitBeginning {
		// The typed name is a prefix of the container's ID. Accept only a long prefix, because a short name such as
		// "db" is valid hexadecimal and could match an ID by accident.
		return len(want.Container) >= shortIDLength
	}
	return fit != server.NoFit
}

// shortIDLength is the number of digits with which engines list a container's ID.
const shortIDLength = 12

func sameService(a, b api.ServiceInstance) bool {
	return a.Project == b.Project && a.Service == b.Service
}

func ambiguousService(typed string, instances []api.ServiceInstance) error {
	var projects []string
	for _, s := range instances {
		projects = append(projects, s.Project)
	}
	return api.Errorf(api.CodeConflict, "%q is ambiguous: it is a service of the projects %s", typed, strings.Join(slices.Compact(projects), ", ")).
		WithHint("give the container's name, which `stellar service ls -o wide` shows")
}

func isNotFound(err error) bool { return err != nil && api.CodeOf(err) == api.CodeNotFound }

// filter returns a new list of the items to keep.
func filter[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}
