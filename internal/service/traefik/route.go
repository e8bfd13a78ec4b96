package traefik

import (
	"cmp"
	"slices"

	"stellar.io/stellar/api"
)

// Labelled is a container whose labels a proxy can read.
type Labelled struct {
	Node, Name   string
	Labels       map[string]string
	ExposesPorts bool
	IsStopped    bool
}

// EnabledRoutes returns the routes of the containers with the label traefik.enable=true, on all entry points.
func EnabledRoutes(containers []Labelled, readers []Reader) []api.ProxyRoute {
	explicit := Static{"providers.docker.exposedbydefault": "false", "providers.docker.defaultrule": commonSettings(readers).DefaultRule}
	var routes []api.ProxyRoute
	for _, c := range containers {
		routes = append(routes, explicit.routesAt(entryPoint{isUnknown: true}, explicit.routersOf(c), c)...)
	}
	return Sorted(routes)
}

// Routes returns the routes that Traefik serves at the ports from first to last: from labels, from its files and from
// its static configuration. The protocol is "tcp" or "udp". The second result is false if Traefik listens at none of
// these ports.
//
// The result may include routers that Traefik skips, for example because of the provider's constraints.
func (i Installation) Routes(protocol string, first, last int, containers []Labelled) (routes []api.ProxyRoute, listens bool) {
	s := i.Static
	for _, e := range s.entryPoints() {
		if !e.listensAt(protocol, first, last) {
			continue
		}
		listens = true
		routes = append(routes, s.routesAt(e, s.internalRouters(), Labelled{})...)
		routes = append(routes, i.fileRoutesAt(e)...)
		for _, c := range containers {
			routes = append(routes, s.routesAt(e, s.routersOf(c), c)...)
		}
	}
	return Sorted(routes), listens
}

// fileRoutesAt returns the routes of the file provider's routers. If Traefik may still use an earlier version of a router,
// its routes show nothing that restricts them, except the middlewares of the entry point.
func (i Installation) fileRoutesAt(e entryPoint) (routes []api.ProxyRoute) {
	for _, router := range i.Files.routers {
		for _, route := range i.Static.routesAt(e, []*definition{router.definition}, Labelled{}) {
			if i.Files.mayBeUnloaded(router.change) {
				route.Middlewares, route.Conditional, route.Refused = e.middlewaresOf(&definition{name: router.name}), false, false
			}
			routes = append(routes, route)
		}
	}
	return routes
}

// routersOf returns the routers that Traefik reads from a container's labels, except the guards.
func (s Static) routersOf(c Labelled) []*definition {
	config := Parse(c.Name, c.Labels)
	isExposed := s.ReadsLabels() && (config.isEnabled || s.exposesByDefault())
	mayHavePort := c.ExposesPorts || config.HasLabels // Traefik skips a container without a port.
	isRead := !c.IsStopped || config.allowsNonRunning
	if !isExposed || !mayHavePort || !isRead {
		return nil
	}
	return slices.DeleteFunc(config.definitions, func(d *definition) bool { return d.name.kind() != routerKind || d.isGuard() })
}

// routesAt returns the routes of the routers that an entry point serves. c is zero for routers that are not in labels.
func (s Static) routesAt(e entryPoint, routers []*definition, c Labelled) (routes []api.ProxyRoute) {
	for _, router := range routers {
		if !e.serves(router) {
			continue
		}
		route := api.ProxyRoute{
			Protocol: router.name.protocol(), Router: router.name.Short(), Container: c.Name, Node: c.Node,
			Middlewares: e.middlewaresOf(router), Refused: router.refusesEverything(),
		}
		for _, match := range s.hostsOf(router, c) {
			route.Host, route.Conditional = match.host, match.conditional
			routes = append(routes, route)
		}
	}
	return routes
}

func (s Static) hostsOf(router *definition, c Labelled) []hostMatch {
	rule := router.option("rule")
	switch protocol := router.name.protocol(); {
	case protocol == udpProtocol:
		return []hostMatch{{host: api.AnyHost}}
	case rule != "":
		return matchedHosts(rule)
	case protocol == httpProtocol:
		rule, _ = expandRule(s.defaultRule(), c) // GuessesHostNames reports a rule that is not exact.
		return matchedHosts(rule)
	}
	return nil // Traefik skips a TCP router without a rule.
}

// Sorted sorts routes by host name, and keeps only the first of the routes that differ only in their container. It
// reorders its argument.
func Sorted(routes []api.ProxyRoute) []api.ProxyRoute {
	compare := func(a, b api.ProxyRoute) int {
		return cmp.Or(
			cmp.Compare(a.Host, b.Host), cmp.Compare(a.Router, b.Router), cmp.Compare(a.Protocol, b.Protocol),
			slices.Compare(a.Middlewares, b.Middlewares), compareBools(a.Conditional, b.Conditional), compareBools(a.Refused, b.Refused),
		)
	}
	slices.SortFunc(routes, func(a, b api.ProxyRoute) int {
		return cmp.Or(compare(a, b), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Container, b.Container))
	})
	return slices.CompactFunc(routes, func(a, b api.ProxyRoute) bool { return compare(a, b) == 0 })
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
