package metrics

import "github.com/prometheus/client_golang/prometheus"

// Services exports the number of ready replicas of each service that readyReplicas names.
func Services(readyReplicas func() map[string]int) prometheus.Collector {
	const help = "Ready replicas in the cluster, for this node's services and those of unreachable machines. A scrape probes the node's external services."
	return collector(func(s scrape) {
		for name, count := range readyReplicas() {
			s.gauge("stellar_service_ready_replicas", help, float64(count), "service", name)
		}
	})
}
