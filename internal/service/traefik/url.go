package traefik

import (
	"net/url"
	"slices"
	"strings"

	"stellar.io/stellar/internal/project"
)

// urlOptions lists the options that hold a URL which Traefik itself requests, such as http://authelia:9091. Traefik
// resolves the host name on the socket's machine, where a namesake with other users may answer.
var urlOptions = []string{"forwardauth.address", "loadbalancer.server.url"}

// unresolvableHost replaces the host name of a container that Traefik cannot reach. RFC 6761 reserves its domain.
const unresolvableHost = "stellar-refuse.invalid"

// hostOf returns the host name of a URL in lower case and without a trailing dot, or "" if the value is not a URL.
func hostOf(value string) string {
	u, err := url.Parse(value)
	if err != nil {
		return ""
	}
	return strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
}

// withHost returns a URL with another host name. hostOf must have accepted the URL.
func withHost(value, host string) string {
	u, _ := url.Parse(value)
	u.Host = host + strings.TrimPrefix(u.Host, u.Hostname())
	return u.String()
}

// RequestedHosts returns the host names, in lower case, that Traefik requests on behalf of the container's labels.
func (c Config) RequestedHosts() (hosts []string) {
	for _, d := range c.definitions {
		hosts = append(hosts, d.requestedHosts()...)
	}
	return hosts
}

func (d *definition) requestedHosts() (hosts []string) {
	for _, option := range urlOptions {
		if host := hostOf(d.option(option)); host != "" {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// hasName reports whether DNS resolves host to the container. host is in lower case.
func (c *container) hasName(host string) bool {
	names := []string{host}
	for _, domain := range c.Domains {
		if short, isQualified := strings.CutSuffix(host, "."+strings.ToLower(domain)); isQualified {
			names = append(names, short)
		}
	}
	return slices.ContainsFunc(names, func(name string) bool {
		matches := func(own string) bool { return strings.EqualFold(name, own) }
		return matches(c.Name) || matches(c.Service) || slices.ContainsFunc(c.Aliases, matches)
	})
}

// translateURL keeps one of a group's URLs leading to the container on the group's own machine.
func (ns *namespace) translateURL(from *group, value string) string {
	switch meant, outside := ns.resolveHost(from, hostOf(value)); {
	case outside != nil:
		return withHost(value, unresolvableHost)
	case meant != nil && meant.UniqueName != "":
		return withHost(value, meant.UniqueName)
	}
	return value
}

// resolveHost finds the container that a group of another machine means by a host name. It is either a container of the
// network or a container outside it. Both results are nil if the host name cannot lead Traefik to a wrong container.
func (ns *namespace) resolveHost(from *group, host string) (meant *container, outside *LeftOut) {
	if host == "" || !ns.Connected || from.has(ns.Self) {
		return nil, nil
	}
	var others []project.Identity
	for _, c := range ns.containers {
		switch {
		case !c.hasName(host):
		case c.Node != from.nodes[0]:
			others = append(others, c.Identity)
		case meant == nil || c.State == Running && meant.State != Running:
			meant = c
		}
	}
	if meant != nil {
		isNamesake := func(other project.Identity) bool { return !ns.Splits.AreReplicas(meant.Identity, other) }
		isLeftOutHere := slices.ContainsFunc(ns.LeftOut, func(l LeftOut) bool { return l.Node == ns.Self && l.Host == host })
		if isLeftOutHere || slices.ContainsFunc(others, isNamesake) {
			return meant, nil
		}
		return nil, nil
	}
	if i := slices.IndexFunc(ns.LeftOut, func(l LeftOut) bool { return l.Node == from.nodes[0] && l.Host == host }); i >= 0 {
		return nil, &ns.LeftOut[i]
	}
	return nil, nil
}
