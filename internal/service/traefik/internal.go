package traefik

import (
	"cmp"
	"regexp"
	"strings"
)

// internalProvider is the suffix of the routers and services that Traefik creates from its static configuration.
const internalProvider = "@internal"

var (
	acmeEntryPointKey = regexp.MustCompile(`^certificatesresolvers\.[^.]+\.acme\.httpchallenge\.entrypoint$`)
	redirectionKey    = regexp.MustCompile(`^entrypoints\.([^.]+)\.http\.redirections\.entrypoint\.to$`)
)

// isInternalService reports whether a reference names one of Traefik's own services, such as its API.
func isInternalService(reference string) bool {
	return strings.HasSuffix(strings.TrimSpace(reference), internalProvider)
}

// isBarredFromService reports whether an option of a group names one of Traefik's own services, and must not reach it.
// Such labels were written for the Traefik of their own machine, where the dashboard may need no login.
func (ns *namespace) isBarredFromService(g *group, option, value string) bool {
	namesOwnService := referredKind(option) == serviceKind && isInternalService(value) && value != refusingService
	return namesOwnService && !g.has(ns.Self)
}

// internalRouters returns the routers that Traefik creates from its static configuration, in no particular order.
func (s Static) internalRouters() (routers []*definition) {
	// Only the host names and the presence of further conditions matter in these rules.
	const allRequests, someRequests = "Host(`*`)", "PathPrefix(`/path`)"
	add := func(short, entryPoint, rule, middlewares string) {
		routers = append(routers, &definition{
			name:    newName(httpProtocol, routerKind, short+internalProvider),
			options: map[string]label{"entrypoints": {value: entryPoint}, "rule": {value: rule}, "middlewares": {value: middlewares}},
		})
	}
	if s.flag("api.insecure", false) {
		add("api", internalEntryPoint, someRequests, "")
		if s.flag("api.dashboard", true) {
			add("dashboard", internalEntryPoint, allRequests, "")
		}
		if s.flag("api.debug", false) {
			add("debug", internalEntryPoint, someRequests, "")
		}
	}
	if s.flag("providers.rest.insecure", false) {
		add("rest", internalEntryPoint, someRequests, "")
	}
	for short, section := range map[string]string{"ping": "ping", "prometheus": "metrics.prometheus"} {
		if s.hasSection(section) && !s.flag(section+".manualrouting", false) {
			add(short, cmp.Or(s[section+".entrypoint"], internalEntryPoint), someRequests, "")
		}
	}
	for key, value := range s {
		switch redirection := redirectionKey.FindStringSubmatch(key); {
		case redirection != nil:
			short := normalizeName(redirection[1] + "-to-" + value)
			add(short, redirection[1], allRequests, "redirect-"+short)
		case !acmeEntryPointKey.MatchString(key):
		case s.flag("entrypoints."+strings.ToLower(value)+".allowacmebypass", false):
			add("acme-http-bypass", value, someRequests, "")
		default:
			add("acme-http", value, someRequests, "")
		}
	}
	return routers
}
