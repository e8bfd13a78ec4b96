package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/ipam"
)

// Traefik drops a router whose middleware it does not know. If the app has a second router for the same host, that
// router then serves the path without the middleware, which is often a login. This file finds such routers.

// middleware identifies a middleware of Traefik by the prefix of its labels, such as "traefik.http.middlewares.sso".
type middleware string

func newMiddleware(protocol, name string) middleware {
	return middleware("traefik." + strings.ToLower(protocol) + ".middlewares." + name)
}

func (m middleware) name() string { return string(m[strings.LastIndexByte(string(m), '.')+1:]) }

// middlewareUse is a reference to a middleware, either from a router or from a chain.
type middlewareUse struct {
	router     string
	chain      middleware
	middleware middleware
}

// traefikConfig is the middleware configuration from one container's labels.
type traefikConfig struct {
	hasLabels bool
	isEnabled bool         // The container has the label traefik.enable=true.
	defines   []middleware // sorted
	uses      []middlewareUse
}

// parseTraefik reads a container's labels. It returns the zero value for a container with traefik.enable=false.
// Like Traefik, it ignores the case of a key, except in the names of routers and middlewares.
func parseTraefik(labels map[string]string) (config traefikConfig) {
	for key, value := range labels {
		root, path, _ := strings.Cut(key, ".")
		if !strings.EqualFold(root, "traefik") {
			continue
		}
		config.hasLabels = true
		if strings.EqualFold(path, "enable") {
			// Like Traefik, skip the container if traefik.enable is false or malformed. ParseBool returns false in both
			// cases.
			if config.isEnabled, _ = strconv.ParseBool(value); !config.isEnabled {
				return traefikConfig{}
			}
		}
		parts := strings.SplitN(path, ".", 4)
		if len(parts) < 4 {
			continue
		}
		protocol, kind, name, option := parts[0], strings.ToLower(parts[1]), parts[2], strings.ToLower(parts[3])
		if kind == "middlewares" {
			config.defines = append(config.defines, newMiddleware(protocol, name))
		}
		switch {
		case kind == "routers" && option == "middlewares":
			config.addUses(middlewareUse{router: name}, protocol, value)
		case kind == "middlewares" && option == "chain.middlewares":
			config.addUses(middlewareUse{chain: newMiddleware(protocol, name)}, protocol, value)
		}
	}
	slices.Sort(config.defines)
	config.defines = slices.Compact(config.defines)
	return config
}

// addUses records that a router or chain refers to some middlewares. The first argument identifies the router or chain,
// and the last is a label value such as "auth,gzip@docker".
//
// The name "gzip@docker" is stored as "gzip". A name from another Traefik provider, such as "sso@file", keeps its
// suffix, so that it never matches a container's middleware.
func (c *traefikConfig) addUses(use middlewareUse, protocol, names string) {
	for name := range strings.SplitSeq(names, ",") {
		use.middleware = newMiddleware(protocol, strings.TrimSuffix(strings.TrimSpace(name), "@docker"))
		c.uses = append(c.uses, use)
	}
}

// middlewareIndex says which containers define each middleware. It names a container as "NAME on node NODE".
type middlewareIndex struct {
	enabled    map[middleware]bool   // A listed container with traefik.enable=true defines the middleware.
	unlabelled map[middleware]string // a listed container without traefik.enable
	leftOut    map[middleware]string
	chains     map[middleware][]middleware
}

func containerOnNode(name, node string) string { return fmt.Sprintf("%.128s on node %s", name, node) }

// middlewareChecks warns about Traefik routers that need a middleware from a container that Traefik cannot see. Either
// the discovery socket omits that container, or the container lacks traefik.enable=true.
//
// The last argument is the list that the socket serves. Only its running containers are examined. A middleware that no
// container defines causes no warning, because the router would also fail with Docker's own socket. The function has no
// side effects.
func middlewareChecks(members []member, reports map[ipam.NodeID]*report, listed []*dockerapi.Container) (checks []api.Check) {
	index := middlewareIndex{
		enabled: map[middleware]bool{}, unlabelled: map[middleware]string{}, leftOut: map[middleware]string{}, chains: map[middleware][]middleware{},
	}
	for _, m := range members {
		for _, c := range cmp.Or(reports[m.ID], &report{}).LeftOut {
			for _, defined := range c.Middlewares {
				index.leftOut[defined] = containerOnNode(c.Name, m.Name)
			}
		}
	}
	configs := make([]traefikConfig, len(listed))
	for i, c := range listed {
		if c.HasProcess() {
			configs[i] = parseTraefik(c.Labels)
			index.add(c, configs[i])
		}
	}
	for i, c := range listed {
		for _, use := range configs[i].uses {
			if use.router != "" {
				checks = append(checks, index.checkUse(c, configs[i].isEnabled, use)...)
			}
		}
	}
	slices.SortFunc(checks, func(a, b api.Check) int { return cmp.Compare(a.Reason, b.Reason) })
	return slices.Compact(checks)
}

func (x middlewareIndex) add(c *dockerapi.Container, config traefikConfig) {
	for _, m := range config.defines {
		if config.isEnabled {
			x.enabled[m] = true
		} else {
			x.unlabelled[m] = containerOnNode(c.Name, c.Labels[nodeLabel])
		}
	}
	for _, use := range config.uses {
		if use.chain != "" {
			x.chains[use.chain] = append(x.chains[use.chain], use.middleware)
		}
	}
}

// expand returns a middleware, followed by all middlewares that it includes through chains.
func (x middlewareIndex) expand(first middleware) []middleware {
	all, seen := []middleware{first}, map[middleware]bool{first: true}
	for i := 0; i < len(all); i++ {
		for _, m := range x.chains[all[i]] {
			if !seen[m] {
				seen[m] = true
				all = append(all, m)
			}
		}
	}
	return all
}

// checkUse returns a warning if a router in c's labels refers to a middleware that Traefik cannot see. If the
// middleware is a chain, its members are examined too.
//
// In the node's status these are only warnings, because the node itself is healthy. The command `stellar check` raises
// cause.MiddlewareMissing to an error.
func (x middlewareIndex) checkUse(c *dockerapi.Container, isEnabled bool, use middlewareUse) (checks []api.Check) {
	const format = "the router %.128s of %s uses the middleware %.128s of %s, %s, so another router may serve its requests without that middleware"
	user := containerOnNode(c.Name, c.Labels[nodeLabel])
	for _, m := range x.expand(use.middleware) {
		add := func(code, definer, why string) {
			// Suggest copying the middleware's labels to c, which uses it. Do not suggest making the other container
			// visible to Traefik, because Traefik would then publish that container too.
			fix := fmt.Sprintf("copy the labels %.256s.* from %s to %s, and recreate %.128s", m, definer, user, c.Name)
			reason := problem(strings.ReplaceAll(fix, ";", ","), format, use.router, user, m.name(), definer, why)
			checks = append(checks, api.Check{Name: code, State: api.Warn, Reason: reason})
		}
		switch {
		case x.enabled[m]:
		case x.unlabelled[m] != "" && isEnabled:
			add(cause.Discovery, x.unlabelled[m], "which lacks traefik.enable=true and is ignored with exposedbydefault=false")
		case x.unlabelled[m] == "" && x.leftOut[m] != "":
			add(cause.MiddlewareMissing, x.leftOut[m], "which the discovery socket leaves out")
		}
	}
	return checks
}
