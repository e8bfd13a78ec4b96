package catalog

import (
	"slices"
	"time"

	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/ipam"
)

// namesake is a container whose Traefik names or routes another machine has too.
//
// An update, such as Watchtower's, removes a container before it creates the next one. A removed namesake therefore
// keeps its names for traefik.RemovalGrace. Otherwise the other machine's app or login would take its place meanwhile.
type namesake struct {
	Node  ipam.NodeID `json:"node"`
	Entry entry       `json:"entry"`
	Until time.Time   `json:"until"` // when a removed container gives up its names; zero while the container exists
}

// isSucceededBy reports whether e is the namesake's container or its replacement.
func (n namesake) isSucceededBy(e entry) bool {
	sameService := e.Service != "" && e.Service == n.Entry.Service
	return e.ID == n.Entry.ID || e.Name == n.Entry.Name || sameService
}

// removedNamesakes returns the next value of state.Removed. It compares the namesakes of the previous round with the
// latest reports.
func (k *Keeper) removedNamesakes(now time.Time) (all map[string][]namesake) {
	previous := k.published.Load().networks
	for name, n := range k.state.Networks {
		for _, c := range slices.Concat(k.state.Removed[name], previous[name].namesakes) {
			latest := k.state.Reports[name][c.Node]
			if !n.has(c.Node) || latest == nil || slices.ContainsFunc(latest.Containers, c.isSucceededBy) {
				continue
			}
			// The second condition limits the wait if the clock has stepped back.
			if limit := now.Add(traefik.RemovalGrace).UTC(); c.Until.IsZero() || c.Until.After(limit) {
				c.Until = limit
			}
			if !c.Until.After(now) {
				continue
			}
			if all == nil {
				all = map[string][]namesake{}
			}
			all[name] = append(all[name], c)
		}
	}
	return all
}

// nextExpiry returns the earliest time at which a removed container gives up its names.
func (s state) nextExpiry() (earliest time.Time, found bool) {
	for _, removed := range s.Removed {
		for _, c := range removed {
			if !found || c.Until.Before(earliest) {
				earliest, found = c.Until, true
			}
		}
	}
	return earliest, found
}
