package agent

import (
	"cmp"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"stellar.io/stellar/events"
)

// Metrics counts and times what the agent does. No label has a value that grows with the
// containers: neither names nor addresses.
type Metrics struct {
	attaches   *prometheus.CounterVec
	attachTime *prometheus.HistogramVec
	detaches   *prometheus.CounterVec
	detachTime prometheus.Histogram
	bindTime   *prometheus.HistogramVec
	events     *prometheus.CounterVec
	eventLag   prometheus.Histogram
	passTime   prometheus.Histogram
	steps      *prometheus.CounterVec
	rejections *prometheus.CounterVec
	grades     *prometheus.CounterVec
	connected  prometheus.Gauge
}

// The values of labels, so that each series is there from the start: a counter that
// appears with its first increment hides it from rate().
var (
	attachSources    = []string{"label", "annotation", SourceCNI, SourceManual, sourceUnknown}
	attachResults    = []string{"attached", "adopted", "error"}
	attachPhases     = []string{"event", "queue", "look", "open", "lease", "prepare", "ports", "netns", "link", "host", "guest", "names", "total"}
	detachResults    = []string{"ok", "error"}
	bindResults      = []string{"ok", "provisional", "error"}
	grades           = []Grade{GradeSync, GradeHeld, GradeEarly, GradeLate, GradeAdopted}
	rejectionReasons = []string{
		"address", "address-reserved", "address-taken", "host-network", "image-label", "image-unreadable", "interface",
		"internal", "label", "mac", "mac-taken", "mtu", "network", "network-denied", "node-full", "port-taken", "publish", "route", "runtime", "subnet-full",
	}
	stepNames = map[step]string{stepDetach: "detach", stepRelease: "release", stepBind: "bind", stepAttach: "attach", stepForget: "forget", stepPublish: "publish", stepUnpublish: "unpublish"}
)

// sourceUnknown is the source of an endpoint of an earlier agent until a worker has looked at
// its container.
const sourceUnknown = "unknown"

// NewMetrics registers the agent's metrics with reg.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	m := &Metrics{
		attaches: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "stellar_attach_total", Help: "Endpoints attached or adopted, and attempts that failed.",
		}, []string{"source", "result"}),
		attachTime: timings(reg, "stellar_attach_duration_seconds", "Time of an attach by phase; total starts at the event's timestamp.", "phase", attachPhases),
		detaches:   counters(reg, "stellar_detach_total", "Endpoints removed, and attempts that failed.", "result", detachResults),
		detachTime: timing(reg, "stellar_detach_duration_seconds", "Time until the kernel has confirmed that an endpoint is gone."),
		bindTime:   timings(reg, "stellar_ipam_allocate_duration_seconds", "Time until an address was in the journal and committed, or provisional.", "result", bindResults),
		events:     counters(reg, "stellar_events_received_total", "Events received from containerd.", "topic", events.Topics()),
		eventLag:   timing(reg, "stellar_event_lag_seconds", "Time from an event's timestamp to its receipt."),
		passTime:   timing(reg, "stellar_reconcile_duration_seconds", "Duration of one reconciliation of a container."),
		steps:      counters(reg, "stellar_reconcile_actions_total", "Steps executed while reconciling containers.", "action", slices.Collect(maps.Values(stepNames))),
		rejections: counters(reg, "stellar_label_rejections_total", "Containers rejected, by reason.", "reason", rejectionReasons),
		grades:     counters(reg, "stellar_endpoint_ready_total", "Endpoints attached, by readiness relative to the start of the container's process: `sync` (the client waited), `held`, `early`, `late` or `adopted`.", "grade", grades),
		connected:  prometheus.NewGauge(prometheus.GaugeOpts{Name: "stellar_containerd_connected", Help: "1 while containerd answers."}),
	}
	for _, source := range attachSources {
		for _, result := range attachResults {
			m.attaches.WithLabelValues(source, result)
		}
	}
	reg.MustRegister(m.attaches, m.connected)
	return m
}

func counters[T ~string](reg prometheus.Registerer, name, help, label string, values []T) *prometheus.CounterVec {
	v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	for _, x := range values {
		v.WithLabelValues(string(x))
	}
	reg.MustRegister(v)
	return v
}

var buckets = prometheus.ExponentialBuckets(0.00005, 2, 18) // 50 µs to 6.5 s

func timings(reg prometheus.Registerer, name, help, label string, values []string) *prometheus.HistogramVec {
	v := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, []string{label})
	for _, x := range values {
		v.WithLabelValues(x)
	}
	reg.MustRegister(v)
	return v
}

func timing(reg prometheus.Registerer, name, help string) prometheus.Histogram {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
	reg.MustRegister(h)
	return h
}

// attached counts an endpoint that came up, with the time of each phase, or an attempt.
func (m *Metrics) attached(source, result string, phases []Phase) {
	m.attaches.WithLabelValues(cmp.Or(source, sourceUnknown), result).Inc()
	if result == "attached" {
		for _, p := range phases {
			m.attachTime.WithLabelValues(p.Name).Observe(p.Duration.Seconds())
		}
	}
}

func okOrError(err error) string {
	if err != nil {
		return "error"
	}
	return "ok"
}

var (
	endpointsDesc = prometheus.NewDesc("stellar_endpoints", "Endpoints, one for each network of a container, by state and by how early they were ready.", []string{"state", "grade"}, nil)
	queueDesc     = prometheus.NewDesc("stellar_reconcile_queue", "Containers whose reconciliation is `due`, scheduled for `later`, or `working`.", []string{"state"}, nil)
)

var states = []State{StatePending, StateBound, StateAttached, StateProvisional, StateShared, StateRetrying, StateRejected}

// Describe implements prometheus.Collector.
func (a *Agent) Describe(ch chan<- *prometheus.Desc) { ch <- endpointsDesc; ch <- queueDesc }

// Collect implements prometheus.Collector.
func (a *Agent) Collect(ch chan<- prometheus.Metric) {
	type class struct {
		state State
		grade Grade
	}
	count := map[class]int{}
	for _, s := range states {
		count[class{s, ""}] = 0
	}
	for _, e := range a.Endpoints() {
		count[class{e.State, e.Grade}]++
	}
	for c, n := range count {
		ch <- prometheus.MustNewConstMetric(endpointsDesc, prometheus.GaugeValue, float64(n), string(c.state), string(c.grade))
	}
	due, later, working := a.queue.sizes()
	for state, n := range map[string]int{"due": due, "later": later, "working": working} {
		ch <- prometheus.MustNewConstMetric(queueDesc, prometheus.GaugeValue, float64(n), state)
	}
}
