package bench

// target is a limit for rows of the table. The worst of the rows counts.
type target struct {
	label   string
	sources []string // names from Section.Names, all of one section
	Limit
}

// targets has the floors and goals of the table. Never lower a floor to let a slower change pass.
var targets = []target{
	{"time that CNI's bridge adds to `ctr run` / the label", addedTime(ctrOne), Limit{Floor: 1, Goal: 4}},
	{"the same, 16 at once", addedTime(ctrBurst), Limit{Goal: 4}},
	{"time that CNI's bridge adds to `nerdctl run` / the label", addedTime(nerdctlOne), Limit{Floor: 3, Goal: 4}},
	{"the same, 16 at once", addedTime(nerdctlBurst), Limit{Floor: 3, Goal: 4}},
	{"network ready at the first instruction, one by one", []string{readyAlone}, Limit{Goal: 100}},
	{"network ready at the first instruction, 50 at a time", []string{readyInBursts}, Limit{Goal: 99.9}},
	{"all four measures in a named network / CNI's plugins",
		onBothPaths(named + toPlugins), Limit{Floor: 0.85, Goal: 1}},
	{"all four measures in `default` / CNI's plugins",
		onBothPaths(bridged + toPlugins), Limit{Floor: 0.8, Goal: 1}},
	{"small packets / CNI with VXLAN",
		[]string{smallPackets + twoNodes + named + toPlugins + andVXLAN, smallPackets + twoNodes + bridged + toPlugins + andVXLAN},
		Limit{Floor: 1.15, Goal: 1.4}},
	{"CPU of the idle agent and DNS server with 50 Docker containers / freshly started dockerd and containerd",
		[]string{idleFreshRatio}, Limit{Floor: 2, Less: true}},
	{"DNS queries a second / CoreDNS", []string{"Names: questions / CoreDNS's"}, Limit{Floor: 0.95, Goal: 1.1}},
	{"memory of the DNS server / CoreDNS", []string{"Names: VmRSS / CoreDNS's"}, Limit{Floor: 1.3, Goal: 1, Less: true}},
	{"memory of the DNS server without its program's pages / CoreDNS", []string{"Names: RssAnon / CoreDNS's"}, Limit{Floor: 1.3, Goal: 1, Less: true}},
	{"all four measures in a connected network / Swarm", connectedToSwarm.on(filteredHosts).all(), Limit{Floor: 0.7}},
	{"TCP throughput in a managed network / Swarm", managedToSwarm.on(filteredHosts).sources(dockerStream), Limit{Floor: 0.75}},
	{"small packets, requests and new connections in a managed network / Swarm",
		managedToSwarm.on(filteredHosts).sources(dockerPackets, dockerRequests, dockerConnections), Limit{Floor: 0.6, Goal: 1}},
	// Without br_netfilter, the overlay's bridge passes no packet to netfilter, so Swarm is a faster baseline.
	{"without `br_netfilter`: all four measures in a connected network / Swarm", connectedToSwarm.on(unfilteredHosts).all(), Limit{Floor: 0.5}},
	{"without `br_netfilter`: all four measures in a managed network / Swarm", managedToSwarm.on(unfilteredHosts).all(), Limit{Floor: 0.5}},
	{"fast path: all four measures / Swarm", fastToSwarm.all(), Limit{Floor: 1}},
	{"all four measures within one machine / a plain bridge", managedToBridge.all(), Limit{Floor: 0.6, Goal: 0.95}},
	{"fast path: the same", fastToBridge.all(), Limit{Floor: 0.85, Goal: 0.95}},
	{"all four measures of containers outside Stellar / a host without Stellar", unrelatedToBridge.all(), Limit{Floor: 0.65}},
	{"the same for their published ports", publishedToPlain.all(), Limit{Floor: 0.65}},
	{"the same for their egress", egressToPlain.all(), Limit{Floor: 0.65}},
	{"time of a plain `docker compose up` in a connected network / without Stellar", inBothDockers(connectedUpRatio), Limit{Floor: 1.6, Goal: 1.1, Less: true}},
	{"time of `compose up` with Docker / without Stellar", inBothDockers(dockerUpRatio), Limit{Floor: 1.9, Goal: 1.15, Less: true}},
	{"a visitor's download through a forwarded port / bare WireGuard, at 100 Mbit/s",
		[]string{"Visitor: download, forwarded port / bare WireGuard"}, Limit{Floor: 0.85, Goal: 0.97}},
}
