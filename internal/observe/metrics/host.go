package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/linux/hold"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// Host is about this machine: routes, containerd, held programs. h is nil where these are
// not held.
func Host(m *routes.Manager, c *events.Client, h *hold.Holder) prometheus.Collector {
	return collector(func(s scrape) {
		ways(s, m)
		stats := c.Stats()
		s.counter("stellar_containerd_reconnects_total", "Connections to containerd that were lost.", float64(stats.Reconnects))
		const listings = "Listings of all containers."
		s.counter("stellar_containerd_listings_total", listings, float64(stats.Relists), "result", "ok")
		s.counter("stellar_containerd_listings_total", listings, float64(stats.RelistErrors), "result", "error")
		if !stats.LastListing.IsZero() {
			s.gauge("stellar_containerd_last_listing_timestamp_seconds", "Time of the last complete listing of containerd.", float64(stats.LastListing.UnixNano())/1e9)
		}
		s.counter("stellar_events_undecoded_total", "Events of containerd that could not be read.", float64(stats.DecodeErrors))
		if h != nil {
			status := h.Status()
			s.gauge("stellar_holds_active", "Containers that are being held at start.", float64(status.Holding))
			s.gauge("stellar_holds_armed", "Containers whose next start will be held.", float64(status.Armed))
			s.truth("stellar_hold_working", "1 while containers can be held until their network is up.", status.Working)
		}
	})
}

// Routes are those of an infrastructure router.
func Routes(m *routes.Manager) prometheus.Collector {
	return collector(func(s scrape) { ways(s, m) })
}

// ways counts the routes, and what may lose their packets.
func ways(s scrape, m *routes.Manager) {
	states := map[routes.State]int{routes.OK: 0, routes.Missing: 0, routes.Conflict: 0, routes.NotAdjacent: 0, routes.Stray: 0}
	for _, r := range m.Status() {
		if r.Kind != routes.Local {
			states[r.State]++
		}
	}
	for state, count := range states {
		s.gauge("stellar_routes", "Routes to other nodes by state, at the last check; `unreachable` means that IPv6 has no path.", float64(count), "state", string(state))
	}
	conditions := map[string]int{"rp_filter": 0, "carrier": 0, "overlap": 0}
	for _, found := range m.Conditions() {
		conditions[found.Name]++
	}
	for name, count := range conditions {
		s.gauge("stellar_route_conditions", "Host problems that may drop packets, at the last check.", float64(count), "condition", name)
	}
}

// FastPath has no samples while that is off.
func FastPath(n *netsetup.Network) prometheus.Collector {
	return collector(func(s scrape) {
		if status := n.FastPath(); status.Enabled {
			s.counter("stellar_fast_path_packets_total", "Packets that the fast path has forwarded; absent while it is off.", float64(status.Packets))
		}
	})
}
