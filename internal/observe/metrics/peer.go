package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"stellar.io/stellar/internal/cluster/monitor"
)

// Peers exports the peer monitor's snapshot. A series is absent while its value is not known.
func Peers(snapshot func() monitor.Snapshot) prometheus.Collector {
	path := prometheus.NewDesc("stellar_peer_path_info", "Always 1; the labels describe the path to another node.", []string{"node", "path"}, nil)
	return collector(func(s scrape) {
		seen := map[string]bool{} // a removed node and its successor may briefly share a name
		for _, p := range snapshot() {
			if p.Name == "" || seen[p.Name] {
				continue
			}
			seen[p.Name] = true
			s <- prometheus.MustNewConstMetric(path, prometheus.GaugeValue, 1, p.Name, p.Path)
			if p.State == monitor.Alive || p.Down() {
				s.truth("stellar_peer_up", "1 while another node's machine answers probes, 0 when it has stopped; absent while that is unknown.", p.State == monitor.Alive, "node", p.Name)
			}
			if p.RTT > 0 {
				s.gauge("stellar_peer_round_trip_seconds", "Round trip of the last answered probe of another node.", p.RTT.Seconds(), "node", p.Name)
			}
			if p.Silence >= 0 {
				s.gauge("stellar_peer_last_answer_seconds", "Time since another node's machine last answered.", p.Silence.Seconds(), "node", p.Name)
			}
		}
	})
}
