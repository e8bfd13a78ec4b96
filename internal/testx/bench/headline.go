package bench

import (
	"fmt"
	"slices"
	"strings"
)

const (
	visitorDownload  = "Visitor: a download, by "
	idleDockerMemory = "Idle: 50 Docker containers: VmRSS of agent and DNS server"
	dockerDaemons    = ": dockerd and containerd, without the shims"
)

// headlineRow is a row of the README's table. It shows either one figure beside its baselines, or the range of several ratios.
type headlineRow struct {
	figure
	ratios  []string // measurements of one thing on several hosts or by several measures
	against string   // names the baseline of the ratios
}

// headlineRows has rows for labelled containers on a LAN, and then rows for a homelab with Docker. A user can observe each
// of its figures, so it has no times of function calls.
var headlineRows = []headlineRow{
	{figure: figure{label: "containers whose network is ready at their first instruction, started 50 at a time", source: readyInBursts, share: true,
		beside: []baseline{{"without Stellar's pause at the start", readyInBursts + ", without the hold"}}}},
	{figure: wholeCommand("`ctr run --rm … true` with the label", ctrOne)},
	{figure: wholeCommand("the same, 16 at once", ctrBurst)},
	{figure: wholeCommand("`nerdctl run --rm … true` with the label", nerdctlOne)},
	{figure: wholeCommand("the same, 16 at once", nerdctlBurst)},
	{figure: figure{label: "speed of traffic between labelled containers of two machines, where the CPU is the limit"},
		ratios: againstPlugins(twoNodes, andVXLAN), against: "CNI over VXLAN"},

	{figure: figure{label: "a visitor's download through a forwarded port, on a home's line of 100 Mbit/s",
		source: visitorDownload + "a forwarded port",
		beside: []baseline{{"bare WireGuard", visitorDownload + "bare WireGuard"}, {"`ssh -R`", visitorDownload + "ssh -R"}}}},
	{figure: figure{label: "speed of traffic outside Stellar's networks, where the CPU is the limit"},
		ratios: slices.Concat(unrelatedToBridge.all(), publishedToPlain.all(), egressToPlain.all()), against: "a host without Stellar"},
	{figure: figure{label: "idle CPU with 50 Docker containers, of one core", source: idleDocker,
		beside: []baseline{{"dockerd and containerd themselves", idleDocker + dockerDaemons}}}},
	{figure: figure{label: "memory of agent and DNS server with those containers", source: idleDockerMemory,
		beside: []baseline{{"dockerd and containerd themselves", idleDockerMemory + dockerDaemons}}}},
}

// headlineSources returns the names of all rows that the README's table shows.
func headlineSources() (names []string) {
	for _, h := range headlineRows {
		if h.ratios == nil {
			names = append(names, h.sources()...)
		}
		names = append(names, h.ratios...)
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
		if h.ratios == nil {
			out.WriteString(h.line(rows, ""))
		} else {
			fmt.Fprintf(&out, "| %s | %s | %s |\n", h.label, ratioRange(h.ratios, rows), h.against)
		}
	}
	return out.String()
}
