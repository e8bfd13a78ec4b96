package bench

import (
	"fmt"
	"slices"
	"strings"
)

const (
	visitorDownload  = "Visitor: a download, by "
	visitorPage      = "Visitor: a small page during four downloads, by "
	idleDockerMemory = "Idle: 50 Docker containers: VmRSS of agent and DNS server"
	dockerDaemons    = ": dockerd and containerd, without the shims"
)

// headlineRow is a row of the README's table, which describes the README's job: a site at home behind a rented server.
type headlineRow struct {
	label string
	// sources are measurements of one thing on several hosts or by several measures. The row shows their median.
	sources []string
	beside  []baseline
	against string // names the baseline of a ratio, in place of beside
}

func byHandTunnels(measure string) []baseline {
	return []baseline{{"bare WireGuard", measure + "bare WireGuard"}, {"`ssh -R`", measure + "ssh -R"}}
}

var headlineRows = []headlineRow{
	{label: "a visitor's download through a forwarded port, on a home's line of 100 Mbit/s",
		sources: []string{visitorDownload + "a forwarded port"}, beside: byHandTunnels(visitorDownload)},
	{label: "time of a small page during four such downloads", sources: []string{visitorPage + "a forwarded port"}, beside: byHandTunnels(visitorPage)},
	{label: "traffic of the containers outside Stellar's networks, where the CPU is the limit",
		sources: slices.Concat(unrelatedToBridge.all(), publishedToPlain.all(), egressToPlain.all()), against: "a host without Stellar"},
	{label: "time of `docker compose up` with ten services in a connected network", sources: inBothDockers(connectedUpRatio), against: "a host without Stellar"},
	{label: "idle CPU with 50 containers, of one core", sources: []string{idleDocker}, beside: []baseline{{"dockerd and containerd", idleDocker + dockerDaemons}}},
	{label: "memory with 50 containers", sources: []string{idleDockerMemory}, beside: []baseline{{"dockerd and containerd", idleDockerMemory + dockerDaemons}}},
}

// headlineSources returns the names of all rows that the README's table shows.
func headlineSources() (names []string) {
	for _, h := range headlineRows {
		names = append(names, h.sources...)
		for _, b := range h.beside {
			names = append(names, b.source)
		}
	}
	return names
}

// headline returns the README's table.
func (r Report) headline(rows map[string]Row) string {
	machines := r.machines(headlineSources(), func(m Machine) string {
		return fmt.Sprintf("%d cores, Linux %s", m.Cores, m.withoutKernelSuffix().Kernel)
	})
	var out strings.Builder
	fmt.Fprintf(&out, "| measured on %s | Stellar | compared with |\n|---|---|---|\n", strings.Join(machines, " and "))
	for _, h := range headlineRows {
		value, comparison := medianOf(h.sources, rows), h.against
		shown := fmt.Sprintf("%.2f×", value)
		if h.against == "" {
			shown, comparison = rounded(value, rows[h.sources[0]].Unit), besideText(h.beside, rows, median)
		}
		fmt.Fprintf(&out, "| %s | %s | %s |\n", h.label, shown, comparison)
	}
	return out.String()
}

// medianOf returns the median of the named rows' figures.
func medianOf(names []string, rows map[string]Row) float64 {
	var values []float64
	for _, name := range names {
		values = append(values, rows[name].P50)
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}
