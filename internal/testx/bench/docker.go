package bench

import (
	"fmt"
	"slices"
	"strings"
)

// The Docker versions that are measured in the "Docker" section of the benchmark results.
const docker26, docker28 = "Docker 26", "Docker 28"

// Fragments of the row names in the "Docker" section: first the measured quantities, then the compared network setups.
const (
	dockerPackets     = "small packets"
	dockerStream      = "TCP throughput"
	dockerRequests    = "request and reply"
	dockerConnections = "new connections"
	dockerUpRatio     = "compose up, Stellar / plain Docker"
	connectedUpRatio  = "compose up, a connected network / plain Docker"

	ordinarySide = ": Stellar"
	fastSide     = ": Stellar with the fast path"
	swarmSide    = "Swarm's overlay"
	bridgeSide   = "a plain bridge"
)

var dockerMeasures = []string{dockerStream, dockerPackets, dockerRequests, dockerConnections}

// These are the kinds of host on which traffic is measured. A host has br_netfilter unless its name says otherwise.
var (
	bothDockers     = []string{docker28, docker26}
	unfilteredHosts = []string{docker28 + ", without br_netfilter", docker26 + ", without br_netfilter"}
	filteredHosts   = []string{docker28, docker26, docker26 + ", 30 networks"}
	allDockerHosts  = slices.Concat(filteredHosts, unfilteredHosts)
)

// dockerComparison compares the traffic of one Stellar setup with a baseline.
type dockerComparison struct {
	label  string
	suffix string // follows the measure in the names of the result rows
	hosts  []string
}

var (
	connectedToSwarm  = dockerComparison{"connected network / Swarm", twoNodes + ": a connected network / " + swarmSide, allDockerHosts}
	managedToSwarm    = dockerComparison{"managed network / Swarm", twoNodes + ordinarySide + " / " + swarmSide, allDockerHosts}
	fastToSwarm       = dockerComparison{"the same with the fast path", twoNodes + fastSide + " / " + swarmSide, bothDockers}
	managedToBridge   = dockerComparison{"managed network within one machine / plain Docker", oneNode + ordinarySide + " / " + bridgeSide, allDockerHosts}
	fastToBridge      = dockerComparison{"the same with the fast path", oneNode + fastSide + " / " + bridgeSide, bothDockers}
	unrelatedToBridge = dockerComparison{"containers outside Stellar / plain Docker", oneNode + ": containers outside Stellar / " + bridgeSide, allDockerHosts}
	publishedToPlain  = dockerComparison{"published port of a container outside Stellar / plain Docker",
		twoNodes + ": a published port outside Stellar / a published port without Stellar", allDockerHosts}
	egressToPlain = dockerComparison{"egress of that container / plain Docker", twoNodes + ": egress outside Stellar / egress without Stellar", allDockerHosts}

	dockerComparisons = []dockerComparison{
		connectedToSwarm, managedToSwarm, fastToSwarm, managedToBridge, fastToBridge, unrelatedToBridge, publishedToPlain, egressToPlain,
	}
)

// inDocker returns the full name of a result row in the "Docker" section.
func inDocker(version, what string) string { return "Docker: " + version + ", " + what }

// inBothDockers returns the full names of the given result rows for both Docker versions.
func inBothDockers(rows ...string) (names []string) {
	for _, what := range rows {
		names = append(names, inDocker(docker26, what), inDocker(docker28, what))
	}
	return names
}

// sources returns the names of the comparison's result rows for the given measures, on every kind of host.
func (c dockerComparison) sources(measures ...string) (names []string) {
	for _, host := range c.hosts {
		for _, measure := range measures {
			names = append(names, inDocker(host, measure+c.suffix))
		}
	}
	return names
}

// on returns the comparison restricted to some kinds of host.
func (c dockerComparison) on(hosts []string) dockerComparison {
	c.hosts = hosts
	return c
}

// all returns the names of all the comparison's result rows.
func (c dockerComparison) all() []string { return c.sources(dockerMeasures...) }

// dockerRatioTable returns a Markdown table with a line for each comparison and kind of host.
func dockerRatioTable(rows map[string]Row) string {
	var out strings.Builder
	fmt.Fprintf(&out, "| ratio of rates; above 1, Stellar is faster | hosts | %s |\n|---|---|---|---|---|---|\n", strings.Join(dockerMeasures, " | "))
	for _, c := range dockerComparisons {
		label := c.label + " "
		for _, host := range c.hosts {
			fmt.Fprintf(&out, "| %s| %s |", label, host)
			for _, measure := range dockerMeasures {
				fmt.Fprintf(&out, " %.2f× |", rows[inDocker(host, measure+c.suffix)].P50)
			}
			out.WriteString("\n")
			label = ""
		}
	}
	return out.String()
}

// dockerFigures returns one Docker version's table rows for docs/internals/benchmarks.md.
func dockerFigures(version, chart string) (figures []figure) {
	for _, m := range []struct{ label, measure string }{
		{"small packets", dockerPackets}, {"TCP throughput", dockerStream}, {"time of a request and its reply", dockerRequests}, {"new connections", dockerConnections},
	} {
		between, within := inDocker(version, m.measure+twoNodes), inDocker(version, m.measure+oneNode)
		figures = append(figures,
			figure{label: m.label + ", between two machines", source: between + ordinarySide,
				beside: []baseline{{"the fast path", between + fastSide}, {"Swarm", between + ": " + swarmSide}}},
			figure{label: "the same within one machine", source: within + ordinarySide,
				beside: []baseline{{"the fast path", within + fastSide}, {"plain Docker", within + ": " + bridgeSide}}})
	}
	// Setting a title makes this row appear in the bar chart too.
	figures[0].chart = chart
	return append(figures,
		figure{label: "`stellar compose up -d` of ten services", source: inDocker(version, "stellar compose up, ten services"),
			beside: []baseline{{"plain Docker", inDocker(version, "docker compose up without Stellar, ten services")}}},
		figure{label: "a plain `docker compose up -d` in a connected network", source: inDocker(version, "docker compose up in a connected network, ten services"),
			beside: []baseline{{"plain Docker", inDocker(version, "docker compose up without Stellar, ten services")}}})
}
