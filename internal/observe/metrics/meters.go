package metrics

import (
	"cmp"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"stellar.io/stellar/api/peerapi"
)

// Meters count and time what happens. They implement membership.Meters.
type Meters struct {
	proposals   *prometheus.HistogramVec
	repairs     *prometheus.CounterVec
	fsyncs      prometheus.Histogram
	fsyncErrors prometheus.Counter
	routeSyncs  *prometheus.HistogramVec
	routeWrites prometheus.Counter
	asked       *prometheus.CounterVec
	askedTime   *prometheus.HistogramVec
	served      *prometheus.CounterVec
}

// repairable are the kinds of kernel objects that are put right.
var repairable = []string{"bridge", "port", "filter", "forwarding", "forward rule", "route", "gateway", "unreachable route", "endpoint route", "neighbour",
	"container route", "container interface"}

// New returns meters that reg has.
func New(reg prometheus.Registerer) *Meters {
	histogram := func(name, help string, first float64, n int) prometheus.HistogramOpts {
		return prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(first, 2, n)}
	}
	counter := func(name, help string) prometheus.CounterOpts { return prometheus.CounterOpts{Name: name, Help: help} }
	m := &Meters{
		proposals:   prometheus.NewHistogramVec(histogram("stellar_raft_apply_duration_seconds", "Time from a proposal to its commit on this node.", 0.0001, 16), []string{"result"}),
		repairs:     prometheus.NewCounterVec(counter("stellar_repairs_total", "Stellar's kernel objects that were repaired after an outside change."), []string{"what"}),
		fsyncs:      prometheus.NewHistogram(histogram("stellar_journal_fsync_duration_seconds", "Time of each fsync of the journal of leases.", 0.0001, 16)),
		fsyncErrors: prometheus.NewCounter(counter("stellar_journal_fsync_errors_total", "Fsyncs of the journal that failed.")),
		routeSyncs:  prometheus.NewHistogramVec(histogram("stellar_route_sync_duration_seconds", "Time of one comparison of the routes with the kernel's.", 0.0001, 16), []string{"result"}),
		routeWrites: prometheus.NewCounter(counter("stellar_route_changes_total", "Routes that were added, replaced and deleted.")),
		asked:       prometheus.NewCounterVec(counter("stellar_peer_requests_total", "Requests sent to other nodes; `unreachable` got no answer, and `refused` got an error."), []string{"node", "result"}),
		askedTime:   prometheus.NewHistogramVec(histogram("stellar_peer_request_duration_seconds", "Time from a request to another node to the beginning of its answer.", 0.0005, 15), []string{"procedure"}),
		served:      prometheus.NewCounterVec(counter("stellar_peer_served_total", "Requests of other nodes that were answered."), []string{"procedure", "result"}),
	}
	reg.MustRegister(m.proposals, m.repairs, m.fsyncs, m.fsyncErrors, m.routeSyncs, m.routeWrites, m.asked, m.askedTime, m.served)
	for _, result := range []string{"ok", "error"} {
		m.proposals.WithLabelValues(result)
		m.routeSyncs.WithLabelValues(result)
	}
	for _, what := range repairable {
		m.repairs.WithLabelValues(what)
	}
	return m
}

func okOrError(err error) string {
	if err != nil {
		return "error"
	}
	return "ok"
}

// Proposed counts an entry that this node has proposed.
func (m *Meters) Proposed(took time.Duration, err error) {
	m.proposals.WithLabelValues(okOrError(err)).Observe(took.Seconds())
}

// Synced counts an fsync of the journal of leases.
func (m *Meters) Synced(took time.Duration, err error) {
	m.fsyncs.Observe(took.Seconds())
	if err != nil {
		m.fsyncErrors.Inc()
	}
}

// Routed counts a comparison of the routes with the kernel's.
func (m *Meters) Routed(took time.Duration, changes int, err error) {
	m.routeSyncs.WithLabelValues(okOrError(err)).Observe(took.Seconds())
	m.routeWrites.Add(float64(changes))
}

// Repaired counts a kernel object of ours that was put right; what is its kind.
func (m *Meters) Repaired(what string) { m.repairs.WithLabelValues(what).Inc() }

// otherProcedure stands for paths that are none of the API: whatever somebody sends
// must not become a series.
const otherProcedure = "other"

func procedureLabel(path string) string {
	if peerapi.Known(path) {
		return path[1:]
	}
	return otherProcedure
}

func statusLabel(status int) string {
	switch status {
	case http.StatusOK:
		return "ok"
	case 0:
		return "unreachable"
	}
	return "refused"
}

// Requested counts a request to another node.
func (m *Meters) Requested(name, path string, took time.Duration, status int) {
	m.asked.WithLabelValues(cmp.Or(name, "any"), statusLabel(status)).Inc()
	if status != 0 {
		m.askedTime.WithLabelValues(procedureLabel(path)).Observe(took.Seconds())
	}
}

// Serving counts the requests that h answers.
func (m *Meters) Serving(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen := &statusWriter{ResponseWriter: w}
		defer func() {
			m.served.WithLabelValues(procedureLabel(r.URL.Path), statusLabel(cmp.Or(seen.status, http.StatusOK))).Inc()
		}()
		h.ServeHTTP(seen, r)
	})
}

// statusWriter remembers the status.
type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	w.status = cmp.Or(w.status, status)
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController; Flush for who asks for an http.Flusher.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Flush implements http.Flusher.
func (w *statusWriter) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }
