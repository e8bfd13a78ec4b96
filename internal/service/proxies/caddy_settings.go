package proxies

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/service/traefik"
)

// fixAskCaddy is the advice for a gap that the user need not remove.
const fixAskCaddy = "read the other sites in the Caddyfile that caddy-docker-proxy logs"

// caddySetting is a flag of caddy-docker-proxy, with the variable that overrides the flag.
type caddySetting struct{ flag, variable string }

// The settings that Stellar follows.
var (
	caddySockets      = caddySetting{"docker-sockets", "CADDY_DOCKER_SOCKETS"}
	caddyLabelPrefix  = caddySetting{"label-prefix", "CADDY_DOCKER_LABEL_PREFIX"}
	caddyScansStopped = caddySetting{"scan-stopped-containers", "CADDY_DOCKER_SCAN_STOPPED_CONTAINERS"}
	caddyMode         = caddySetting{"mode", "CADDY_DOCKER_MODE"}
)

// understoodCaddySettings lists the settings that Stellar follows, and the settings that add no site. Every other setting
// is a gap, such as caddyfile-path, envfile and controller-network.
var understoodCaddySettings = []caddySetting{
	caddySockets, caddyLabelPrefix, caddyScansStopped, caddyMode,
	{"docker-certs-path", "CADDY_DOCKER_CERTS_PATH"},
	{"docker-apis-version", "CADDY_DOCKER_APIS_VERSION"},
	{"ingress-networks", "CADDY_INGRESS_NETWORKS"},
	{"proxy-service-tasks", "CADDY_DOCKER_PROXY_SERVICE_TASKS"},
	{"process-caddyfile", "CADDY_DOCKER_PROCESS_CADDYFILE"},
	{"polling-interval", "CADDY_DOCKER_POLLING_INTERVAL"},
	{"event-throttle-interval", "CADDY_DOCKER_EVENT_THROTTLE_INTERVAL"},
	{"log-level", "CADDY_DOCKER_LOG_LEVEL"},
	{"log-format", "CADDY_DOCKER_LOG_FORMAT"},
	{"", "CADDY_DOCKER_NO_SCOPE"},
}

func inspectCaddy(proc process) Proxy {
	flags := traefik.StaticFromFlags(proc.Arguments())
	valueOf := func(s caddySetting) string { return cmp.Or(proc.getenv(s.variable), flags[s.flag]) }
	p := Proxy{Program: Caddy, ReadsLabels: true, caddy: caddyLabels{
		prefix:       valueOf(caddyLabelPrefix),
		scansStopped: slices.Contains([]string{"true", "t", "yes", "1"}, strings.ToLower(valueOf(caddyScansStopped))),
	}}
	endpoints := cmp.Or(valueOf(caddySockets), proc.getenv("DOCKER_HOST"), "unix:///var/run/docker.sock")
	for endpoint := range strings.SplitSeq(endpoints, ",") {
		p.Sockets = append(p.Sockets, proc.socket(endpoint))
	}
	if valueOf(caddyMode) == "server" {
		p.ReadsLabels = false
		p.gaps = append(p.gaps, Gap{Reason: "it runs in server mode, and gets its sites from a controller", Fix: fixAskCaddy})
	}
	p.gaps = append(p.gaps, unfollowed(unfollowedCaddySettings(flags, proc.Environment()), fixAskCaddy)...)
	return p
}

// unfollowedCaddySettings returns the names of the flags and variables that may add sites.
func unfollowedCaddySettings(flags map[string]string, environment []string) (names []string) {
	for _, flag := range slices.Sorted(maps.Keys(flags)) {
		isUnderstood := slices.ContainsFunc(understoodCaddySettings, func(s caddySetting) bool { return s.flag == flag })
		if !isUnderstood && flags[flag] != "" {
			names = append(names, "--"+flag)
		}
	}
	for _, variable := range environment {
		key, value, _ := strings.Cut(variable, "=")
		isSetting := strings.HasPrefix(key, "CADDY_DOCKER_") || key == "CADDY_CONTROLLER_NETWORK"
		isUnderstood := slices.ContainsFunc(understoodCaddySettings, func(s caddySetting) bool { return s.variable == key })
		if isSetting && !isUnderstood && value != "" {
			names = append(names, key)
		}
	}
	return names
}
