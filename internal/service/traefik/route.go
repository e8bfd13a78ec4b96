package traefik

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// Labelled is a running container whose labels a proxy can read.
type Labelled struct {
	Node, Name   string
	Labels       map[string]string
	ExposesPorts bool
}

// EnabledRoutes returns the routes of the containers with the label traefik.enable=true, on all entry points.
func EnabledRoutes(containers []Labelled) []api.ProxyRoute {
	explicit := Static{"providers.docker.exposedbydefault": "false"}
	return Sorted(explicit.routesAt(entryPoint{isUnknown: true}, containers))
}

// Routes returns the routes that Traefik serves at the ports from first to last. The protocol is "tcp" or "udp". The
// second result is false if Traefik listens at none of these ports.
//
// The result may include routers that Traefik skips, for example because of the provider's constraints.
func (s Static) Routes(protocol string, first, last int, containers []Labelled) (routes []api.ProxyRoute, listens bool) {
	if !s.ReadsLabels() {
		containers = nil
	}
	for _, e := range s.entryPoints() {
		if !e.listensAt(protocol, first, last) {
			continue
		}
		listens = true
		routes = append(routes, s.routesAt(e, containers)...)
		if e.name == internalEntryPoint && s.flag("api.insecure", false) {
			routes = append(routes, api.ProxyRoute{Host: api.AnyHost, Protocol: httpProtocol, Router: "dashboard@internal"})
		}
	}
	return Sorted(routes), listens
}

func (s Static) routesAt(e entryPoint, containers []Labelled) (routes []api.ProxyRoute) {
	for _, c := range containers {
		config := Parse(c.Name, c.Labels)
		isExposed := config.isEnabled || s.flag("providers.docker.exposedbydefault", true)
		mayHavePort := c.ExposesPorts || config.HasLabels // Traefik skips a container without a port.
		if !isExposed || !mayHavePort {
			continue
		}
		for _, router := range config.definitions {
			if router.name.kind() != routerKind || !e.serves(router) {
				continue
			}
			route := api.ProxyRoute{Protocol: router.name.protocol(), Router: router.name.Short(), Container: c.Name, Node: c.Node}
			route.Middlewares = e.middlewaresOf(router)
			for _, match := range s.hostsOf(router, c) {
				route.Host, route.Conditional = match.host, match.conditional
				routes = append(routes, route)
			}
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
		return matchedHosts(expandRule(cmp.Or(s["providers.docker.defaultrule"], builtInRule), c))
	}
	return nil // Traefik skips a TCP router without a rule.
}

// builtInRule is the default of the Docker provider's setting defaultRule.
const builtInRule = "Host(`{{ normalize .Name }}`)"

var (
	templateAction = regexp.MustCompile(`\{\{-?\s*(.*?)\s*-?\}\}`)
	labelLookup    = regexp.MustCompile(`^index \.Labels "([^"]*)"$`)
)

// expandRule fills in the template of a default rule. It evaluates the usual actions, and writes "*" for any other.
func expandRule(template string, c Labelled) string {
	return templateAction.ReplaceAllStringFunc(template, func(text string) string {
		action := strings.Join(strings.Fields(templateAction.FindStringSubmatch(text)[1]), " ")
		switch action {
		case ".Name", "normalize .Name":
			return derivedName(c.Name, c.Labels)
		case ".ContainerName":
			return c.Name
		case "normalize .ContainerName":
			return normalizeName(c.Name)
		}
		if lookup := labelLookup.FindStringSubmatch(action); lookup != nil {
			return c.Labels[lookup[1]]
		}
		return api.AnyHost
	})
}

// Sorted sorts routes by host name, and keeps only the first of the routes that differ only in their container. It
// reorders its argument.
func Sorted(routes []api.ProxyRoute) []api.ProxyRoute {
	compare := func(a, b api.ProxyRoute) int {
		return cmp.Or(
			cmp.Compare(a.Host, b.Host), cmp.Compare(a.Router, b.Router), cmp.Compare(a.Protocol, b.Protocol),
			slices.Compare(a.Middlewares, b.Middlewares), compareConditional(a, b),
		)
	}
	slices.SortFunc(routes, func(a, b api.ProxyRoute) int {
		return cmp.Or(compare(a, b), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Container, b.Container))
	})
	return slices.CompactFunc(routes, func(a, b api.ProxyRoute) bool { return compare(a, b) == 0 })
}

func compareConditional(a, b api.ProxyRoute) int {
	switch {
	case a.Conditional == b.Conditional:
		return 0
	case a.Conditional:
		return 1
	}
	return -1
}
