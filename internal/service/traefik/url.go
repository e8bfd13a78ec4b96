package traefik

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// urlOptions lists the options that hold a URL which Traefik itself requests, such as http://authelia:9091. Traefik
// resolves the host name on the socket's machine, where a namesake with other users may answer.
var urlOptions = []string{"forwardauth.address", serverURLOption}

const serverURLOption = "loadbalancer.server.url"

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
func (ns *namespace) translateURL(from *group, option, value string) string {
	// Such a service would publish a port of Traefik's machine. A login server on the host is left alone, because users
	// copy the labels of the login that runs beside Traefik.
	if option == serverURLOption && ns.namesOtherHost(from, hostOf(value)) {
		return withHost(value, unresolvableHost)
	}
	switch meant, outside := ns.resolveHost(from, hostOf(value)); {
	case outside != nil:
		return withHost(value, unresolvableHost)
	case meant != nil && meant.UniqueName != "":
		return withHost(value, meant.UniqueName)
	}
	return value
}

// namesOtherHost reports whether a group of another machine uses one of the usual names for the host on which Traefik runs.
func (ns *namespace) namesOtherHost(from *group, host string) bool {
	if !ns.Connected || from.has(ns.Self) {
		return false
	}
	if addr, err := netip.ParseAddr(host); err == nil && addr.IsLoopback() {
		return true
	}
	const defaultBridgeGateway = "172.17.0.1"
	return slices.Contains([]string{"localhost", "host.docker.internal", "host.containers.internal", defaultBridgeGateway}, host)
}

// resolveHost finds the container that a group of another machine means by a host name. It is either a container of the
// network or a container outside it. Both results are nil if the host name cannot lead Traefik to a wrong container.
func (ns *namespace) resolveHost(from *group, host string) (meant *container, outside *LeftOut) {
	if host == "" || !ns.Connected || from.has(ns.Self) {
		return nil, nil
	}
	named := slices.DeleteFunc(slices.Clone(ns.containers), func(c *container) bool { return !c.hasName(host) })
	leftOutOn := func(node ipam.NodeID) int {
		return slices.IndexFunc(ns.LeftOut, func(l LeftOut) bool { return l.Node == node && l.Host == host })
	}
	meant = preferRunning(named, func(c *container) bool { return c.Node == from.nodes[0] })
	if i := leftOutOn(from.nodes[0]); meant == nil && i >= 0 {
		return nil, &ns.LeftOut[i]
	}
	if meant == nil {
		meant = preferRunning(named, func(c *container) bool { return ns.shareNames(from.identities, []project.Identity{c.Identity}) })
	}
	if meant == nil {
		return nil, nil
	}
	isNamesake := func(c *container) bool {
		return c.Node != meant.Node && !ns.Splits.AreReplicas(meant.Identity, c.Identity)
	}
	if leftOutOn(ns.Self) < 0 && !slices.ContainsFunc(named, isNamesake) {
		return nil, nil
	}
	return meant, nil
}

// preferRunning returns the first running container that matches, or else the first one that matches, or nil.
func preferRunning(all []*container, match func(*container) bool) (found *container) {
	for _, c := range all {
		if !match(c) {
			continue
		}
		if c.State == Running {
			return c
		}
		found = cmp.Or(found, c)
	}
	return found
}
