package proxies

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/service/traefik"
)

// Caddy serves a site without an explicit port at these ports.
const httpPort, httpsPort = 80, 443

var (
	// siteLabel matches the key of a label whose value lists a site's addresses.
	siteLabel = regexp.MustCompile(`^caddy(_\d+)?$`)
	// siteAddress captures the host name and the port of [SCHEME://][HOST][:PORT][/PATH].
	siteAddress = regexp.MustCompile(`^(?:\w+://)?(\[[^]]*\]|[^:/]*)(?::(\d+))?`)
	// directiveName captures the name in a key such as "1_basic_auth_2". The numbers only order and separate labels.
	directiveName = regexp.MustCompile(`^(?:\d+_)?(.*?)(?:_\d+)?$`)
)

// caddyEndpoints returns the addresses of the Docker APIs that caddy-docker-proxy reads.
func caddyEndpoints(proc process) []string {
	flag := traefik.StaticFromFlags(proc.arguments())["docker-sockets"]
	list := cmp.Or(proc.getenv("CADDY_DOCKER_SOCKETS"), flag, proc.getenv("DOCKER_HOST"), "unix:///var/run/docker.sock")
	return strings.Split(list, ",")
}

// caddyRoutes implements Proxy.Routes for caddy-docker-proxy. A site's directives take the place of middlewares.
func caddyRoutes(first, last int, containers []traefik.Labelled) (routes []api.ProxyRoute, listens bool) {
	hasPort := func(port int) bool { return first <= port && port <= last }
	hasDefaultPort := hasPort(httpPort) || hasPort(httpsPort)
	for _, c := range containers {
		for key, addresses := range c.Labels {
			isSnippet := strings.HasPrefix(addresses, "(")
			if !siteLabel.MatchString(key) || isSnippet {
				continue
			}
			for address := range strings.FieldsSeq(strings.ReplaceAll(addresses, ",", " ")) {
				parts := siteAddress.FindStringSubmatch(address)
				port, err := strconv.Atoi(parts[2])
				if isServed := hasPort(port) || err != nil && hasDefaultPort; !isServed {
					continue
				}
				routes = append(routes, api.ProxyRoute{
					Host: cmp.Or(strings.ToLower(parts[1]), api.AnyHost), Protocol: "http", Router: key,
					Middlewares: directivesOf(key, c.Labels), Container: c.Name, Node: c.Node,
				})
			}
		}
	}
	return traefik.Sorted(routes), hasDefaultPort || len(routes) > 0
}

// directivesOf returns the sorted names of a site's directives, except the directives that every site has.
func directivesOf(site string, labels map[string]string) (names []string) {
	for key := range labels {
		path, isOwn := strings.CutPrefix(key, site+".")
		directive, _, _ := strings.Cut(path, ".")
		parts := directiveName.FindStringSubmatch(directive)
		if !isOwn || parts == nil {
			continue
		}
		isMatcher := strings.HasPrefix(parts[1], "@")
		if !isMatcher && !slices.Contains([]string{"reverse_proxy", "tls"}, parts[1]) {
			names = append(names, parts[1])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
