package catalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/ipam"
)

// Limits on the size of report.LeftOut. They ensure that a report fits in one peer message, even if its container list
// already takes maxReportBytes.
const (
	maxLeftOut      = 1024
	maxLeftOutBytes = 256 << 10
)

// leftOut describes a container that is omitted from the discovery list, although it has reverse proxy labels or such
// labels name it. The labels themselves are not sent to other nodes.
type leftOut struct {
	Name  string `json:"name"`
	State string `json:"state"`
	// Middlewares names the Traefik middlewares that this container defines. A middleware is included only if some
	// container in the discovery list uses it. Sending its name reveals nothing new, because every node already sees
	// the name in that container's labels.
	Middlewares []traefik.Name `json:"middlewares,omitempty"`
	// Copied names each of the Middlewares that the listed containers define too, all with the same settings.
	Copied []traefik.Name `json:"copied,omitempty"`
	// Hosts lists the container's names that the labels of listed containers use in a URL, such as a login server's.
	Hosts []string `json:"hosts,omitempty"`
	// Unrouted is set if the container is an app that no proxy serves; see UnroutedApp.
	Unrouted *unrouted `json:"unrouted,omitempty"`
}

var caddyLabel = regexp.MustCompile(`^caddy(_\d+)?(\.|$)`)

func hasCaddyLabel(labels map[string]string) bool {
	for key := range labels {
		if caddyLabel.MatchString(key) {
			return true
		}
	}
	return false
}

// findLeftOut returns the local containers that are missing from this node's report, although they have Traefik or Caddy
// labels, or a listed container's labels name them in a URL. A proxy cannot discover them.
// The reports argument holds the reports of all nodes for one network, including this
// node's. The function unroutedOf is called for each container that asks Traefik for a route, and may return nil.
//
// The result is truncated to fit the size limits. A container has priority if listed containers depend on it.
func findLeftOut(self ipam.NodeID, now *directory.Snapshot, reports map[ipam.NodeID]*report, unroutedOf func(directory.Container) *unrouted) (list []leftOut) {
	listed := map[string]bool{}
	for _, e := range reports[self].Containers {
		listed[e.ID] = true
	}
	uses := usesOf(reports)
	for _, c := range now.All() {
		if listed[containerID(self, c.Key)] {
			continue
		}
		config := traefik.Parse(c.Name, c.Labels)
		out := leftOut{Name: c.Name, State: dockerState(c.State, false), Hosts: uses.hostsOf(c)}
		if !config.HasLabels && !hasCaddyLabel(c.Labels) && len(out.Hosts) == 0 {
			continue
		}
		middlewares := config.Middlewares()
		for _, m := range slices.Sorted(maps.Keys(middlewares)) {
			if !uses.middlewares[m] {
				continue
			}
			out.Middlewares = append(out.Middlewares, m)
			if settings := uses.settings[m]; len(settings) == 1 && settings[middlewares[m]] {
				out.Copied = append(out.Copied, m)
			}
		}
		if hasOwnFinding := len(out.Middlewares) > len(out.Copied); config.AsksForRoute() && !hasOwnFinding {
			out.Unrouted = unroutedOf(c)
		}
		list = append(list, out)
	}
	slices.SortFunc(list, func(a, b leftOut) int {
		return cmp.Or(cmp.Compare(len(b.Middlewares)+len(b.Hosts), len(a.Middlewares)+len(a.Hosts)), cmp.Compare(a.Name, b.Name))
	})
	total := 0
	for i, c := range list {
		encoded, _ := json.Marshal(c) // Marshal cannot fail for strings.
		total += len(encoded)
		if total > maxLeftOutBytes || i == maxLeftOut {
			return list[:i]
		}
	}
	return list
}

// labelUses describes what the Traefik labels of a network's listed containers use and define.
type labelUses struct {
	middlewares map[traefik.Name]bool
	settings    map[traefik.Name]map[string]bool // the distinct settings with which each middleware is defined
	hosts       map[string]bool                  // the host names in URLs
}

func usesOf(reports map[ipam.NodeID]*report) labelUses {
	uses := labelUses{middlewares: map[traefik.Name]bool{}, settings: map[traefik.Name]map[string]bool{}, hosts: map[string]bool{}}
	for _, r := range reports {
		for _, e := range r.Containers {
			config := traefik.Parse(e.Name, e.Labels)
			for _, m := range config.UsedMiddlewares() {
				uses.middlewares[m] = true
			}
			for _, host := range config.RequestedHosts() {
				uses.hosts[host] = true
			}
			for m, settings := range config.Middlewares() {
				if uses.settings[m] == nil {
					uses.settings[m] = map[string]bool{}
				}
				uses.settings[m][settings] = true
			}
		}
	}
	return uses
}

// hostsOf returns the names of a container that the labels use in URLs. A stray copy has no names, and neither has a
// container that is only in Docker's built-in networks.
func (u labelUses) hostsOf(c directory.Container) (hosts []string) {
	if isInNetwork := c.PlainEngine || len(c.Networks) > 0; c.Stray || !isInNetwork {
		return nil
	}
	for _, name := range append([]string{c.Name, c.Service}, c.Aliases...) {
		name = strings.ToLower(name)
		if u.hosts[name] && !slices.Contains(hosts, name) {
			hosts = append(hosts, name)
		}
	}
	return hosts
}
