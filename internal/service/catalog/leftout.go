package catalog

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"

	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/ipam"
)

// These limits ensure that report.LeftOut still fits in a peer message that holds maxReportBytes of containers.
const (
	maxLeftOut      = 1024
	maxLeftOutBytes = 256 << 10
)

// leftOut is a container that has labels for a proxy, but is not listed. Its labels stay on its node.
type leftOut struct {
	Name  string `json:"name"`
	State string `json:"state"`
	// Middlewares are the middlewares that the container defines and a listed container uses. Every node knows their
	// names already, from the labels of the listed container.
	Middlewares []middleware `json:"middlewares,omitempty"`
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

// findLeftOut returns the field LeftOut for this node's report. reports holds the network's reports of all nodes,
// including this node. The containers with a used middleware come first, so that a limit affects them last.
func findLeftOut(self ipam.NodeID, now *inventory.Snapshot, reports map[ipam.NodeID]*report) (list []leftOut) {
	listed := map[string]bool{}
	for _, e := range reports[self].Containers {
		listed[e.ID] = true
	}
	used := usedMiddlewares(reports)
	for _, c := range slices.Concat(now.Containers, now.Outsiders) {
		if listed[containerID(self, c.Key)] {
			continue
		}
		config := parseTraefik(c.Labels)
		if !config.hasLabels && !hasCaddyLabel(c.Labels) {
			continue
		}
		out := leftOut{Name: c.Name, State: dockerState(c.State, false)}
		for _, m := range config.defines {
			if used[m] {
				out.Middlewares = append(out.Middlewares, m)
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

func usedMiddlewares(reports map[ipam.NodeID]*report) map[middleware]bool {
	used := map[middleware]bool{}
	for _, r := range reports {
		for _, e := range r.Containers {
			for _, u := range parseTraefik(e.Labels).uses {
				used[u.middleware] = true
			}
		}
	}
	return used
}
