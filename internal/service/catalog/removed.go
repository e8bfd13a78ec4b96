package catalog

import (
	"slices"
	"time"

	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/ipam"
)

// reservation keeps a container's Traefik names and routes for traefik.RemovalGrace after the container's removal.
//
// An update, such as Watchtower's, removes a container before it creates the next one. Without the reservation, another
// machine's app or login would take its place meanwhile, or a router would lose its login.
type reservation struct {
	Node  ipam.NodeID `json:"node"`
	Entry entry       `json:"entry"`
	Until time.Time   `json:"until"` // when a removed container gives up its names; zero while the container exists
}

// isSucceededBy reports whether e is the reserved container or its replacement.
func (r reservation) isSucceededBy(e entry) bool {
	sameService := e.Service != "" && e.Service == r.Entry.Service
	return e.ID == r.Entry.ID || e.Name == r.Entry.Name || sameService
}

// removedContainers returns the next value of state.Removed. It compares the reservations of the previous round with the
// latest reports.
func (k *Keeper) removedContainers(now time.Time) (all map[string][]reservation) {
	previous := k.published.Load().networks
	for name, n := range k.state.Networks {
		for _, c := range slices.Concat(k.state.Removed[name], previous[name].reservations) {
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
				all = map[string][]reservation{}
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
