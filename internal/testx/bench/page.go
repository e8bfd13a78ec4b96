package bench

import "slices"

// figure is a row of the table in docs/performance.md. A source is a name from Section.Names.
type figure struct {
	label  string
	source string
	beside []baseline
	chart  string // title of the figure's panel in the chart; empty: not drawn
	share  bool   // a percentage that is shown as "k of n"
}

// sources returns the names of the figure's row and of its baselines' rows.
func (f figure) sources() []string {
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
)

// peerRatio compares Stellar with what a user would run instead. It shows the range of its sources.
type peerRatio struct {
	label   string
	sources []string
	against string
}

// peerRatios are the rows of the second table in docs/performance.md. The default path comes before the fast path.
var peerRatios = []peerRatio{
	{"traffic between two machines, in a Docker network that you have connected", connectedToSwarm.all(), swarmSide},
	{"traffic between two machines, in a Docker network that Stellar manages", managedToSwarm.all(), swarmSide},
	{"the same with the optional [fast path](fast-path.md)", fastToSwarm.all(), swarmSide},
	{"time of `docker compose up` with ten services in a connected network (less is better)", inBothDockers(connectedUpRatio), "a host without Stellar"},
	{"time of `stellar compose up` with ten services", inBothDockers(dockerUpRatio), "plain Docker"},
	{"traffic within one machine with containerd", againstPlugins(oneNode, ""), "CNI's bridge, which nerdctl uses"},
}

// page lists the tables of docs/performance.md.
var page = []table{
	{"DNS", []figure{
		{label: "DNS queries, 10,000 names", source: dnsRate, chart: "DNS queries, 10,000 names",
			beside: []baseline{{"CoreDNS", dnsRate + ": CoreDNS 1.15.0"}}},
	}},
	{"Cluster", []figure{
		{label: "1,024 nodes: a change reaches a follower", source: manyNodes + ": a subnet's change proposed by a server → seen by each follower"},
		{label: "1,024 nodes: from the leader's death until all have the next change", source: manyNodes + ": the leader is killed → the last follower has seen the next change"},
		{label: "1,024 nodes: CPU of the idle leader, of one core", source: manyNodes + ": at rest: processor time of the leader, of one core"},
	}},
}

// detailTables lists the tables of docs/internals/benchmarks.md. They have the rates behind the page's ratios. The pages for
// users give only the README's figure for memory.
var detailTables = []table{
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

func allTables() []table { return slices.Concat(page, detailTables) }
