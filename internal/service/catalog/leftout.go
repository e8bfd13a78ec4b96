package catalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"

	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/ipam"
)

// Limits on the size of report.LeftOut. They ensure that a report fits in one peer message, even if its container list
// already takes maxReportBytes.
const (
	maxLeftOut      = 1024
	maxLeftOutBytes = 256 << 10
)

// leftOut describes a container that has reverse proxy labels but is omitted from the discovery list. The labels
// themselves are not sent to other nodes.
type leftOut struct {
	Name  string `json:"name"`
	State string `json:"state"`
	// Middlewares names the Traefik middlewares that this container defines. A middleware is included only if some
	// container in the discovery list uses it. Sending its name reveals nothing new, because every node already sees
	// the name in that container's labels.
	Middlewares []traefik.Name `json:"middlewares,omitempty"`
	// Copied names each of the Middlewares that the listed containers define too, all with the same settings.
	Copied []traefik.Name `json:"copied,omitempty"`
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

// findLeftOut returns the local containers that have Traefik or Caddy labels, but are missing from this node's report.
// A proxy cannot discover them. The reports argument holds the reports of all nodes for one network, including this
// node's.
//
// The result is truncated to fit the size limits. A container has priority if it defines middlewares that are in use.
func findLeftOut(self ipam.NodeID, now *inventory.Snapshot, reports map[ipam.NodeID]*report) (list []leftOut) {
	listed := map[string]bool{}
	for _, e := range reports[self].Containers {
		listed[e.ID] = true
	}
	used, defined := listedMiddlewares(reports)
	for _, c := range slices.Concat(now.Containers, now.Outsiders) {
		if listed[containerID(self, c.Key)] {
			continue
		}
		config := traefik.Parse(c.Name, c.Labels)
		if !config.HasLabels && !hasCaddyLabel(c.Labels) {
			continue
		}
		out := leftOut{Name: c.Name, State: dockerState(c.State, false)}
		middlewares := config.Middlewares()
		for _, m := range slices.Sorted(maps.Keys(middlewares)) {
			if !used[m] {
				continue
			}
			out.Middlewares = append(out.Middlewares, m)
			if len(defined[m]) == 1 && defined[m][middlewares[m]] {
				out.Copied = append(out.Copied, m)
			}
		}
		list = append(list, out)
	}
	slices.SortFunc(list, func(a, b leftOut) int {
		return cmp.Or(cmp.Compare(len(b.Middlewares), len(a.Middlewares)), cmp.Compare(a.Name, b.Name))
	})
	total := 0
	for i, c := range list {
		encoded, _ := json.Marshal(c) // Marshal cannot fail for strings.
		if total += len(encoded); total > maxLeftOutBytes || i == maxLeftOut {
			return list[:i]
		}
	}
	return list
}

// listedMiddlewares returns the middlewares that the reports' containers use, and the distinct settings with which these
// containers define each middleware.
func listedMiddlewares(reports map[ipam.NodeID]*report) (used map[traefik.Name]bool, defined map[traefik.Name]map[string]bool) {
	used, defined = map[traefik.Name]bool{}, map[traefik.Name]map[string]bool{}
	for _, r := range reports {
		for _, e := range r.Containers {
			config := traefik.Parse(e.Name, e.Labels)
			for _, m := range config.UsedMiddlewares() {
				used[m] = true
			}
			for m, settings := range config.Middlewares() {
				if defined[m] == nil {
					defined[m] = map[string]bool{}
				}
				defined[m][settings] = true
			}
		}
	}
	return used, defined
}
