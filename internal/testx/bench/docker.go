package bench

// The Docker versions that are measured in the "Docker" section of the benchmark results.
const docker26, docker28 = "Docker 26", "Docker 28"

// Fragments of the row names in the "Docker" section: first the measured quantities, then the compared network setups.
const (
	dockerPackets     = "small packets"
	dockerStream      = "TCP throughput"
	dockerRequests    = "request and reply"
	dockerConnections = "new connections"
	dockerUpRatio     = "compose up, Stellar / plain Docker"

	ordinarySide = ": Stellar"
	fastSide     = ": Stellar with the fast path"
	swarmSide    = "Swarm's overlay"
	bridgeSide   = "a plain bridge"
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

// toSwarm returns the names of the benchmark results that compare one Stellar setup with Swarm's overlay.
// There is one name per measure and Docker version.
func toSwarm(side string, measures ...string) []string {
	return dockerRatios(twoNodes+side+" / "+swarmSide, measures)
}

// toPlainBridge returns the names of the benchmark results that compare one Stellar setup with a plain Docker bridge.
// There is one name per measure and Docker version.
func toPlainBridge(side string, measures ...string) []string {
	return dockerRatios(oneNode+side+" / "+bridgeSide, measures)
}

func dockerRatios(ratio string, measures []string) (names []string) {
	for _, measure := range measures {
		names = append(names, inBothDockers(measure+ratio)...)
	}
	return names
}

func againstSwarm(label, measure string) headlineRatio {
	return dockerHeadline(label, measure+twoNodes, swarmSide, swarmSide)
}

func againstBridge(label, measure string) headlineRatio {
	return dockerHeadline(label, measure+oneNode, bridgeSide, "plain Docker")
}

func dockerHeadline(label, what, peer, against string) headlineRatio {
	source := inDocker(docker28, what)
	return headlineRatio{label, docker28, source + ordinarySide + " / " + peer, source + fastSide + " / " + peer, against}
}

// dockerFigures returns one Docker version's table rows for docs/performance.md.
func dockerFigures(version, chart string) (figures []figure) {
	for _, m := range []struct{ label, measure string }{
		{"small packets", dockerPackets}, {"TCP throughput", dockerStream}, {"time of a request and its reply", dockerRequests}, {"new connections", dockerConnections},
	} {
		between, within := inDocker(version, m.measure+twoNodes), inDocker(version, m.measure+oneNode)
		figures = append(figures,
			figure{label: m.label + ", between two machines", source: between + ordinarySide,
				beside: []baseline{{"fast path", between + fastSide}, {"Swarm", between + ": " + swarmSide}}},
			figure{label: "the same within one machine", source: within + ordinarySide,
				beside: []baseline{{"fast path", within + fastSide}, {"plain Docker", within + ": " + bridgeSide}}})
	}
	// Setting a title makes this row appear in the bar chart too.
	figures[0].chart = chart
	return append(figures,
		figure{label: "`stellar compose up -d` of ten services", source: inDocker(version, "stellar compose up, ten services"),
			beside: []baseline{{"plain Docker", inDocker(version, "docker compose up without Stellar, ten services")}}},
		figure{label: "time to resolve a container of the same machine", source: inDocker(version, "a name that Docker answers"),
			beside: []baseline{{"plain Docker", inDocker(version, "a name that Docker answers, without Stellar")}}})
}
