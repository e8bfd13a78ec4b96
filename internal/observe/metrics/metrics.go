// Package metrics knows what is measured: the name, the labels and the meaning of each
// metric of the agent, and where its value is read. docs/metrics.md is generated from the declarations.
//
// What is counted as it happens is in Meters. The rest is read from the parts when a
// scrape asks, so that nothing is counted twice.
package metrics

import "github.com/prometheus/client_golang/prometheus"

// A collector reads what a part knows, and sends it to a scrape. It announces nothing:
// the registry compares names, labels and help at each scrape.
type collector func(scrape)

// Describe implements prometheus.Collector.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) { c(ch) }

// scrape takes the samples of one scrape.
type scrape chan<- prometheus.Metric

// sample is a metric with one value and, where label has two elements, a label's name and
// its value.
func (s scrape) sample(t prometheus.ValueType, name, help string, v float64, label []string) {
	var names, values []string
	if len(label) == 2 {
		names, values = label[:1], label[1:]
	}
	s <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, names, nil), t, v, values...)
}

func (s scrape) gauge(name, help string, v float64, label ...string) {
	s.sample(prometheus.GaugeValue, name, help, v, label)
}

func (s scrape) counter(name, help string, v float64, label ...string) {
	s.sample(prometheus.CounterValue, name, help, v, label)
}

// truth is a gauge of 1 or 0.
func (s scrape) truth(name, help string, v bool, label ...string) {
	var n float64
	if v {
		n = 1
	}
	s.gauge(name, help, n, label...)
}
