package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/raftstore/telemetry"
)

// Node is what can be said of a node in every state.
type Node interface {
	Fenced() error
	// Silence is the time since the node last knew that it was led; false: not known.
	Silence() (time.Duration, bool)
	// Certificates are nil before the node belongs to a cluster.
	Certificates() *pki.Store
	Status(ctx context.Context) (api.StatusReport, error)
}

// checkPatience is how long a scrape waits for a check that asks the leader.
const checkPatience = 200 * time.Millisecond

// Process returns a registry with what every process has, what this one was built from,
// what Raft's libraries measure, and what can be said before there is a cluster. logged
// returns how many lines were logged by level.
func Process(v api.VersionInfo, logged func() map[string]uint64, n Node) *prometheus.Registry {
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "stellar_build_info", Help: "Always 1; the labels describe the agent's build.",
		ConstLabels: prometheus.Labels{"version": v.Version, "commit": v.Commit, "go_version": v.GoVersion},
	})
	build.Set(1)
	reg := prometheus.NewRegistry()
	reg.MustRegister(build, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), telemetry.Collector())
	reg.MustRegister(collector(func(s scrape) {
		for level, count := range logged() {
			s.counter("stellar_log_messages_total", "Lines of the agent's log.", float64(count), "level", level)
		}
		node(s, n)
	}))
	return reg
}

func node(s scrape, n Node) {
	s.truth("stellar_node_fenced", "1 when this node was removed or left behind: it binds no new address.", n.Fenced() != nil)
	if silence, known := n.Silence(); known {
		s.gauge("stellar_leader_silence_seconds", "Time since the last contact with a leader, across restarts and reboots, and at most `contact-limit`.", silence.Seconds())
	}
	if tls := n.Certificates(); tls != nil {
		if until, ok := tls.Expires(); ok {
			s.gauge("stellar_certificate_expiry_timestamp_seconds", "Expiry time of this node's certificate.", float64(until.Unix()))
		}
		if roots := tls.Roots(); len(roots) > 0 {
			s.gauge("stellar_ca_expiry_timestamp_seconds", "Expiry time of the cluster's CA certificate.", float64(roots[0].NotAfter.Unix()))
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkPatience)
	defer cancel()
	report, err := n.Status(ctx)
	if err != nil {
		return
	}
	worst := map[string]float64{} // Several checks can have the same name, but a series must be unique.
	for _, check := range report.Checks {
		number := map[api.CheckState]float64{api.OK: 0, api.Warn: 1, api.Err: 2}[check.State]
		worst[check.Name] = max(worst[check.Name], number)
	}
	for name, number := range worst {
		s.gauge("stellar_check_state", "What `stellar status` says: 0 OK, 1 WARN, 2 ERR.", number, "check", name)
	}
}
