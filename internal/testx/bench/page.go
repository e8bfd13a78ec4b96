package bench

import "slices"

// figure is a row of a table in the documentation. It shows either one measurement beside its baselines, or the range
// of several ratios. A source is a name from Section.Names.
type figure struct {
	label  string
	source string
	beside []baseline
	chart  string // title of the figure's panel in the chart; empty: not drawn
	share  bool   // a percentage that is shown as "k of n"

	ratios  []string // measurements of one thing on several hosts or by several measures
	against string   // names the baseline of the ratios
	ofTimes bool     // the ratios compare times, so a ratio above 1 is slower
}

// sources returns the names of all rows that the figure shows.
func (f figure) sources() []string {
	if f.ratios != nil {
		return f.ratios
	}
	names := []string{f.source}
	for _, b := range f.beside {
		names = append(names, b.source)
	}
	return names
}

// table is a titled list of figures.
type table struct {
	title   string
	figures []figure
}

// baseline is what a figure is compared with, measured in the same run.
type baseline struct{ label, source string }

// Sources that several figures or targets use.
const (
	readyAlone     = "Ready: network at the first instruction, one by one"
	readyInBursts  = readyAlone + ": in bursts of 50"
	idleDocker     = "Idle: 50 Docker containers: CPU of agent and DNS server, of one core"
	idleFreshRatio = idleDocker + ": CPU / freshly started dockerd and containerd"
	dnsRate        = "Names: questions of a container for 10000 names"
	dnsMemory      = "Names: VmRSS of the DNS server after that"
	manyNodes      = "Followers: 1024 nodes: a follower started, 64 at a time → it has the state"

	visitorDownload  = "Visitor: a download, by "
	idleDockerMemory = "Idle: 50 Docker containers: VmRSS of agent and DNS server"
	dockerDaemons    = ": dockerd and containerd, without the shims"
)

// The README's figures.
var (
	ctrRun     = wholeCommand("`ctr run` with the label", ctrOne)
	lanTraffic = figure{label: "traffic between labelled containers of two machines", ratios: againstPlugins(twoNodes, andVXLAN), against: "CNI over VXLAN"}
	hostCost   = figure{label: "a Docker host's other traffic",
		ratios: slices.Concat(unrelatedToBridge.all(), publishedToPlain.all(), egressToPlain.all()), against: "without Stellar"}

	readmeFigures = []figure{ctrRun, lanTraffic, hostCost}
)

// mainFigures is the table of docs/limits.md. A user can observe each of its figures, so it has no times of function calls.
var mainFigures = []figure{
	{label: "containers whose network is ready at their start, 50 at a time", source: readyInBursts, share: true,
		beside: []baseline{{"without Stellar's pause", readyInBursts + ", without the hold"}}},
	ctrRun,
	wholeCommand("`nerdctl run` with the label", nerdctlOne),
	lanTraffic,
	{label: "the same in a connected Docker network", ratios: connectedToSwarm.all(), against: swarmSide},
	hostCost,
	{label: "a download through a forwarded port, at 100 Mbit/s", source: visitorDownload + "a forwarded port",
		beside: []baseline{{"bare WireGuard", visitorDownload + "bare WireGuard"}, {"`ssh -R`", visitorDownload + "ssh -R"}}},
	{label: "idle CPU with 50 containers, of one core", source: idleDocker,
		beside: []baseline{{"dockerd and containerd", idleDocker + dockerDaemons}}},
	{label: "memory with 50 containers", source: idleDockerMemory,
		beside: []baseline{{"dockerd and containerd", idleDockerMemory + dockerDaemons}}},
}

// detailTables lists the tables of docs/internals/benchmarks.md.
var detailTables = []table{
	{"Beside other programs", []figure{
		wholeCommand("16 `ctr run` with the label at once", ctrBurst),
		wholeCommand("16 `nerdctl run` with the label at once", nerdctlBurst),
		{label: "traffic between two machines, in a managed Docker network", ratios: managedToSwarm.all(), against: swarmSide},
		{label: "the same with the optional fast path", ratios: fastToSwarm.all(), against: swarmSide},
		{label: "`docker compose up` of ten services in a connected network", ratios: inBothDockers(connectedUpRatio), ofTimes: true, against: "without Stellar"},
		{label: "`stellar compose up` of ten services", ratios: inBothDockers(dockerUpRatio), ofTimes: true, against: "plain Docker"},
		{label: "traffic within one machine with containerd", ratios: againstPlugins(oneNode, ""), against: "CNI's bridge, which nerdctl uses"},
	}},
	{"DNS", []figure{
		{label: "DNS queries, 10,000 names", source: dnsRate, chart: "DNS queries, 10,000 names",
			beside: []baseline{{"CoreDNS", dnsRate + ": CoreDNS 1.15.0"}}},
	}},
	{"Cluster", []figure{
		{label: "1,024 nodes: a change reaches a follower", source: manyNodes + ": a subnet's change proposed by a server → seen by each follower"},
		{label: "1,024 nodes: from the leader's death until all have the next change", source: manyNodes + ": the leader is killed → the last follower has seen the next change"},
		{label: "1,024 nodes: CPU of the idle leader, of one core", source: manyNodes + ": at rest: processor time of the leader, of one core"},
	}},
	{docker28, dockerFigures(docker28, "Small packets between two machines with Docker 28")},
	{"A realistic node", []figure{
		across("small packets", smallPackets, "Small packets between realistic nodes"), local(smallPackets),
		across("TCP throughput", tcpStream, ""), local(tcpStream),
		across("time of a request and its reply", roundTrips, ""), local(roundTrips),
		across("new connections", connections, ""), local(connections),
	}},
	{"One container", []figure{
		{label: "CPU time of the agent for a labelled container's life, with 16 `ctr run` at once", source: ctrBurst + ": CPU of the agent for a labelled container",
			beside: []baseline{{"an unlabelled container", ctrBurst + ": CPU of the agent for an unlabelled container"}}},
	}},
	{"Memory of single processes", []figure{
		{label: "the DNS server with 10,000 names", source: dnsMemory, beside: []baseline{{"CoreDNS", dnsMemory + ": CoreDNS"}}},
		{label: "the agent of the leader of 1,024 nodes", source: manyNodes + ": memory of the leader"},
	}},
}
