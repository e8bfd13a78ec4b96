package proxies

import (
	"cmp"
	"fmt"
	"maps"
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

// harmlessGlobalOptions lists the usual options of a Caddyfile's global block that add no site and move no port.
var harmlessGlobalOptions = []string{
	"acme_ca", "acme_ca_root", "acme_dns", "acme_eab", "auto_https", "cert_issuer", "debug", "default_sni", "dns", "email",
	"grace_period", "key_type", "local_certs", "log", "metrics", "on_demand_tls", "order", "servers", "skip_install_trust", "storage",
}

// caddyLabels says which labels caddy-docker-proxy reads.
type caddyLabels struct {
	prefix       string // empty for the default prefix
	scansStopped bool
}

// selectFrom returns the containers that the proxy reads. Each has only the proxy's labels, with the default prefix.
func (l caddyLabels) selectFrom(containers []traefik.Labelled) (selected []traefik.Labelled) {
	const defaultPrefix = "caddy"
	for _, c := range containers {
		if c.IsStopped && !l.scansStopped {
			continue
		}
		labels := map[string]string{}
		for key, value := range c.Labels {
			if rest, isOwn := strings.CutPrefix(key, cmp.Or(l.prefix, defaultPrefix)); isOwn {
				labels[defaultPrefix+rest] = value
			}
		}
		c.Labels = labels
		selected = append(selected, c)
	}
	return selected
}

// caddyLabelGaps reports the containers whose labels may define sites that caddyRoutes misses.
func caddyLabelGaps(containers []traefik.Labelled) (gaps []Gap) {
	for _, c := range containers {
		for _, key := range slices.Sorted(maps.Keys(c.Labels)) {
			if construct := unfollowedConstruct(key, c.Labels); construct != "" {
				reason := fmt.Sprintf("Stellar does not follow %s in the labels of %.128s on node %s", construct, c.Name, c.Node)
				gaps = append(gaps, Gap{Reason: reason, Fix: fixAskCaddy})
				break
			}
		}
	}
	return gaps
}

// unfollowedConstruct describes how one of a container's labels may add sites or ports, or returns "".
func unfollowedConstruct(key string, labels map[string]string) string {
	block, path, _ := strings.Cut(key, ".")
	if !siteLabel.MatchString(block) {
		return ""
	}
	directive, _, _ := strings.Cut(path, ".")
	option := directiveName.ReplaceAllString(directive, "$1")
	switch addresses := labels[block]; {
	case strings.Contains(addresses, "{"):
		return "a template or a variable"
	case strings.HasPrefix(addresses, "import "):
		return "an import"
	case addresses == "" && option != "" && !slices.Contains(harmlessGlobalOptions, option):
		return fmt.Sprintf("the global option %.64s", option)
	}
	return ""
}

// caddyRoutes implements Proxy.Routes for caddy-docker-proxy. A site's directives take the place of middlewares.
func caddyRoutes(first, last int, containers []traefik.Labelled) (routes []api.ProxyRoute, listens bool) {
	hasPort := func(port int) bool { return first <= port && port <= last }
	hasDefaultPort := hasPort(httpPort) || hasPort(httpsPort)
	for _, c := range containers {
		for key, addresses := range c.Labels {
			isSnippet := strings.HasPrefix(addresses, "(")
			if !siteLabel.MatchString(key) || isSnippet || unfollowedConstruct(key, c.Labels) != "" {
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
