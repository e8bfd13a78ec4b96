package bench

import "slices"

// figure is a row of the table in docs/performance.md. A source is a name from Section.Names.
type figure struct {
	label  string // {n} stands for the source's number of samples
	source string
	beside []baseline
	chart  string // title of the figure's panel in the chart; empty: not drawn
	share  bool   // a percentage that is shown as "k of n"
	spread bool   // the samples vary by more than the compared set-ups differ, so their range is shown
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
	attachTime     = "Node: /tasks/create → endpoint up with its DNS files, without the hold, by the agent"
	readyAlone     = "Ready: network at the first instruction, one by one"
	readyInBursts  = readyAlone + ": in bursts of 50"
	idleMemory     = "Node: VmRSS of an idle agent with endpoints"
	idleCPU        = "Idle: CPU of agent and DNS server, of one core"
	idleVoter      = "Idle: only voter of a small cluster: CPU of agent and DNS server, of one core"
	idleFollower   = "Idle: follower at home: CPU of agent and DNS server, of one core"
	idleDocker     = "Idle: 50 Docker containers: CPU of agent and DNS server, of one core"
	idleFreshRatio = idleDocker + ": CPU / freshly started dockerd and containerd"
	smallPackets   = "Realistic: small packets"
	tcpWire        = "Throughput: TCP host to host, link at 10 Gbit/s"
)

// Parts of the names of other sources.
const (
	twoNodes   = ", across two nodes"
	oneNode    = ", on one node"
	named      = ": in a named network"
	byHand     = ": by hand, routed"
	plugins    = ": CNI's plugins"
	toRelease  = ": CPU / release 6624efa2"
	firstIPv6  = "IPv6: first connections by IPv6 that succeed"
	fullMemory = "Node4k: VmRSS of the agent with all of them"
	containers = ": container to container of another node, bridge"
	vxlan      = ": by hand: containers through VXLAN"
	heldRun    = "Ready: ctr run of a program that ends at once, held"
	runcRun    = "Runtime: ctr run by stellar-runc, with a network"
	dnsRate    = "Names: questions of a container for 10000 names"
	dnsMemory  = "Names: VmRSS of the DNS server after that"
	failover   = "Cluster: leader killed → a lease of another node committed, median"
	oneLease   = "Leases: one lease after the other, on the follower"
	manyNodes  = "Followers: 1024 nodes: a follower started, 64 at a time → it has the state"
)

// across compares containers of two realistic nodes with the fast path, the same topology by hand, CNI's plugins and a VXLAN.
func across(label, measure, chart string) figure {
	source := measure + twoNodes
	return figure{label: label + ", between two nodes", source: source + named, chart: chart,
		beside: []baseline{
			{"fast path", source + named + fast}, {"by hand", source + byHand}, {"CNI", source + plugins}, {"CNI + VXLAN", source + plugins + " and VXLAN"},
		}}
}

// local is across for one node.
func local(measure string) figure {
	source := measure + oneNode
	return figure{label: "the same on one node", source: source + named,
		beside: []baseline{{"fast path", source + named + fast}, {"by hand", source + byHand}, {"CNI", source + plugins}}}
}

// idle compares a node's idle CPU with that of containerd on the same node.
func idle(label, source string) figure {
	return figure{label: label, source: source, beside: []baseline{{"containerd, without its shims", source + ": its containerd, without the shims"}}}
}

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
	{"traffic of a connected network through the tunnel", tunnelToWireGuard.all(), "the same containers over bare WireGuard"},
	{"time of `docker compose up` with ten services in a connected network (less is better)", inBothDockers(connectedUpRatio), "a host without Stellar"},
	{"time of `stellar compose up` with ten services", inBothDockers(dockerUpRatio), "plain Docker"},
	{"the same with nerdctl", []string{"Compose: compose up, Stellar / nerdctl's bridge"}, "`nerdctl compose`"},
	{"traffic within one machine with containerd", againstPlugins(oneNode, ""), "CNI's bridge, which nerdctl uses"},
	{"TCP throughput over a line of 500 Mbit/s", []string{"Tunnel: container to container / host to host, by the tunnel, routed"}, "WireGuard between the hosts"},
	{"new connections to one of 10,000 published ports", inBothModes("Ports: published / by the address, 10,000 ports, mode "), "the container's address"},
}

// againstPlugins returns the names of the ratios to CNI's plugins on one path: four measures each in a named network and in
// the network default. overlay ends the name of the plugins' side.
func againstPlugins(path, overlay string) (names []string) {
	for _, measure := range []string{smallPackets, tcpStream, roundTrips, connections} {
		for _, ratio := range toPlugins {
			names = append(names, measure+path+ratio+overlay)
		}
	}
	return names
}

// page lists the tables of docs/performance.md.
var page = []table{
	{"Starting containers", []figure{
		wholeCommand("`docker run --rm … true` with the label", dockerOne, dockerBridge),
		wholeCommand("the same, 16 at once", dockerBurst, dockerBridge),
		{label: "from containerd's event to a working network, DNS included", source: attachTime},
		{label: "the same in a cluster of three nodes", source: "Cluster: /tasks/create → endpoint up, on one node alone: on the followers"},
		{label: "CNI ADD", source: "Node: CNI ADD, stellar-cni (exec)", chart: "CNI ADD",
			beside: []baseline{{"bridge + host-local", "Node: CNI ADD, bridge + host-local v1.9.1 (exec)"}}},
		{label: "attach rate while a node fills up to {n} endpoints", source: "Node4k: one attachment of a node, lease and all, 8 at a time: rate"},
	}},
	{"Traffic", []figure{
		{label: "TCP between containers of two nodes, 10 Gbit/s link", source: tcpWire + containers, chart: "TCP between two nodes, 10 Gbit/s link",
			beside: []baseline{{"host to host", tcpWire}, {"VXLAN", tcpWire + vxlan}}},
		{label: "time of a small page during four downloads through a forwarded port, on a home's line", source: visitorPage + "a forwarded port",
			beside: byHandTunnels(visitorPage), spread: true},
		{label: "one of 10,000 DNS records changes", source: "Names: one of 10000 names set by hand changes → answered"},
		{label: "DNS queries, 10,000 names", source: dnsRate, chart: "DNS queries, 10,000 names",
			beside: []baseline{{"CoreDNS", dnsRate + ": CoreDNS 1.15.0"}}},
	}},
	{"Cluster", []figure{
		{label: "time of a lease through Raft, with a single caller", source: oneLease, beside: []baseline{{"etcd", oneLease + ": etcd"}}},
		{label: "leases by 256 callers in a cluster of three", source: "Leases: leases by 256 callers on a follower of three",
			beside: []baseline{{"etcd 3.4", "Leases: etcd 3.4, create if absent, 256 callers on a follower of three"}}},
		{label: "from `cluster join` until all other nodes, up to 20, route to the new one", source: "Join: cluster join typed → routed on all peers, 1 to 20"},
		{label: "from the leader's death until the cluster commits a new address", source: failover},
		{label: "pings lost between containers meanwhile, of {n}", source: failover + ": pings lost between containers of the others, every 10 ms"},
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
		{label: "small packets between two nodes, in `default`", source: smallPackets + twoNodes + bridged,
			beside: []baseline{{"by hand, with bridges", smallPackets + twoNodes + ": by hand, on a bridge"}}},
		{label: "the same through a grant", source: smallPackets + twoNodes + granted,
			beside: []baseline{{"with the fast path, which does not cover it", smallPackets + twoNodes + granted + fast}}},
		{label: "the same in a named network, with ten times the networks, grants and ports", source: smallPackets + twoNodes + named + ", tenfold"},
	}},
	{"One container", []figure{
		{label: "time to create its address and its interface, as function calls", source: "Attach: own part + lease, mode bridge",
			beside: []baseline{{"CNI's bridge and host-local, as programs", "Attach: CNI bridge + host-local v1.9.1, ADD (exec), mode bridge"}}},
		{label: "`ctr run --rm … true` with the label, on a single node with containerd 1.6", source: heldRun,
			beside: []baseline{{"without the hold", heldRun + ": without the hold"}}},
		{label: "`ctr run` with `stellar-runc` in place of the hold", source: runcRun, beside: []baseline{{"runc", runcRun + ": by runc"}}},
		{label: "CPU time of the agent for a labelled container's life, with 16 `ctr run` at once", source: ctrBurst + ": CPU of the agent for a labelled container",
			beside: []baseline{{"an unlabelled container", ctrBurst + ": CPU of the agent for an unlabelled container"}}},
	}},
	{"Idle nodes with containerd", []figure{
		idle("agent and DNS server, of one core, with {n} containers of containerd", idleCPU),
		idle("the same on the only voter of two machines, with {n} containers", idleVoter),
		idle("the same on its follower behind a NAT", idleFollower),
	}},
	{"Memory of single processes", []figure{
		{label: "the agent with {n} containers of containerd", source: idleMemory},
		{label: "the DNS server with {n} names", source: dnsMemory, beside: []baseline{{"CoreDNS", dnsMemory + ": CoreDNS"}}},
		{label: "the agent of the leader of 1,024 nodes", source: manyNodes + ": memory of the leader"},
	}},
}

func allTables() []table { return slices.Concat(page, detailTables) }
