package bench

// target is a limit for rows of the table. The worst of the rows counts.
type target struct {
	label   string
	sources []string // names from Section.Names, all of one section
	Limit
}

// inBothModes returns the names of a row that is measured in mode bridge and in mode routed.
func inBothModes(prefix string) []string { return []string{prefix + "bridge", prefix + "routed"} }

// Measures and sides of section Realistic.
const (
	tcpStream   = "Realistic: TCP throughput"
	roundTrips  = "Realistic: request and reply"
	connections = "Realistic: new connections"
	bridged     = ": in default, on the bridge"
	granted     = ": through a grant"
	fast        = ", fast path"
)

var (
	toByHand  = []string{named + " / by hand, routed", bridged + " / by hand, on a bridge"}
	toPlugins = []string{named + " / CNI's plugins", bridged + " / CNI's plugins"}
	tenfold   = []string{
		named + ", tenfold / in a named network", bridged + ", tenfold / in default, on the bridge", granted + ", tenfold / through a grant",
	}
)

// onBothPaths returns the names of the ratios of each measure, on one node and across two.
func onBothPaths(ratios []string, measures ...string) (names []string) {
	for _, measure := range measures {
		for _, ratio := range ratios {
			names = append(names, measure+oneNode+ratio, measure+twoNodes+ratio)
		}
	}
	return names
}

// targets has the floors and goals of the table. Never lower a floor to let a slower change pass.
var targets = []target{
	{"speed of an attach with its lease, in process / an ADD of CNI's bridge + host-local",
		inBothModes("Attach: CNI / (own part + lease), mode "), Limit{Floor: 4, Goal: 5}},
	{"fast path: speed of an attach with its lease / an ADD of CNI's bridge + host-local",
		[]string{"Attach: CNI / (own part + lease), mode routed" + fast}, Limit{Floor: 3, Goal: 5}},
	{"leases a second, 256 callers on a follower of three / etcd's",
		[]string{"Leases: leases / etcd's"}, Limit{Floor: 3.5, Goal: 5}},
	{"time from containerd's event to a working network / an earlier release",
		[]string{attachTime + ": event to network / release 2bc412c"}, Limit{Floor: 1.7, Less: true}},
	{"speed of CNI ADD / bridge + host-local",
		[]string{"Node: bridge + host-local v1.9.1 / stellar-cni"}, Limit{Floor: 1.1, Goal: 1.5}},
	{"memory of the agent with 200 containers / an earlier release",
		[]string{idleMemory + ": memory / release 2bc412c"}, Limit{Floor: 1.3, Less: true}},
	{"time that CNI's bridge adds to `ctr run` / the label", addedTime(ctrOne), Limit{Floor: 1, Goal: 4}},
	{"the same, 16 at once", addedTime(ctrBurst), Limit{Goal: 4}},
	{"time that CNI's bridge adds to `nerdctl run` / the label", addedTime(nerdctlOne), Limit{Floor: 3, Goal: 4}},
	{"the same, 16 at once", addedTime(nerdctlBurst), Limit{Floor: 3, Goal: 4}},
	{"time that Docker's bridge adds to `docker run` / the label, one and 16 at once",
		append(addedTime(dockerOne), addedTime(dockerBurst)...), Limit{Floor: 3, Goal: 4}},
	{"network ready at the first instruction, one by one", []string{readyAlone}, Limit{Goal: 100}},
	{"network ready at the first instruction, 50 at a time", []string{readyInBursts}, Limit{Goal: 99.9}},
	{"memory of the agent with 4,093 endpoints", []string{fullMemory}, Limit{Goal: 150, Less: true}},
	{"TCP on a 10 Gbit/s link / the hosts",
		[]string{"Throughput: container to container, bridge / host to host", "Throughput: container to container, routed / host to host"},
		Limit{Floor: 0.75, Goal: 0.97}},
	{"small packets / the topology by hand", onBothPaths(toByHand, smallPackets), Limit{Floor: 0.6, Goal: 0.9}},
	{"TCP throughput / the topology by hand", onBothPaths(toByHand, tcpStream), Limit{Floor: 0.65, Goal: 0.95}},
	{"requests and new connections / the topology by hand", onBothPaths(toByHand, roundTrips, connections), Limit{Floor: 0.55}},
	{"all four measures in a named network / CNI's plugins",
		onBothPaths(toPlugins[:1], smallPackets, tcpStream, roundTrips, connections), Limit{Floor: 0.85, Goal: 1}},
	{"all four measures in `default` / CNI's plugins",
		onBothPaths(toPlugins[1:], smallPackets, tcpStream, roundTrips, connections), Limit{Floor: 0.8, Goal: 1}},
	{"small packets / CNI with VXLAN",
		[]string{smallPackets + twoNodes + toPlugins[0] + " and VXLAN", smallPackets + twoNodes + toPlugins[1] + " and VXLAN"},
		Limit{Floor: 1.15, Goal: 1.4}},
	{"all four measures with ten times the networks, grants and ports / the realistic node",
		onBothPaths(tenfold, smallPackets, tcpStream, roundTrips, connections), Limit{Floor: 0.8, Goal: 0.95}},
	{"fast path: all four measures / the topology by hand",
		onBothPaths([]string{named + fast + " / by hand, routed", bridged + fast + " / by hand, on a bridge"}, smallPackets, tcpStream, roundTrips, connections),
		Limit{Floor: 0.8, Goal: 1}},
	{"fast path: small packets between two nodes / CNI's plugins",
		[]string{smallPackets + twoNodes + named + fast + " / CNI's plugins"}, Limit{Floor: 1.3, Goal: 1.7}},
	{"fast path: small packets between two nodes / CNI with VXLAN",
		[]string{smallPackets + twoNodes + named + fast + " / CNI's plugins and VXLAN"}, Limit{Floor: 1.6, Goal: 2}},
	{"fast path: all four measures through a grant / without the fast path",
		onBothPaths([]string{granted + fast + " / through a grant"}, smallPackets, tcpStream, roundTrips, connections), Limit{Floor: 0.8, Goal: 0.95}},
	{"CPU of the idle agent and DNS server / an earlier release",
		[]string{idleCPU + toRelease, idleVoter + toRelease, idleFollower + toRelease}, Limit{Floor: 1.3, Less: true}},
	{"CPU of the idle agent and DNS server with 50 Docker containers / freshly started dockerd and containerd",
		[]string{idleFreshRatio}, Limit{Floor: 2, Less: true}},
	{"TCP through a tunnel of 500 Mbit/s / the hosts",
		inBothModes("Tunnel: container to container / host to host, by the tunnel, "), Limit{Floor: 0.85, Goal: 0.95}},
	{"DNS queries a second / CoreDNS", []string{"Names: questions / CoreDNS's"}, Limit{Floor: 0.95, Goal: 1.1}},
	{"memory of the DNS server / CoreDNS", []string{"Names: VmRSS / CoreDNS's"}, Limit{Floor: 1.3, Goal: 1, Less: true}},
	{"memory of the DNS server without its program's pages / CoreDNS", []string{"Names: RssAnon / CoreDNS's"}, Limit{Floor: 1.3, Goal: 1, Less: true}},
	{"new connections to one of 1 or 10,000 published ports / the container's address",
		append(inBothModes("Ports: published / by the address, 1 port, mode "), inBothModes("Ports: published / by the address, 10,000 ports, mode ")...),
		Limit{Floor: 0.8, Goal: 0.95}},
	{"time of `compose up` / nerdctl's bridge",
		[]string{"Compose: compose up, Stellar / nerdctl's bridge"}, Limit{Floor: 1.1, Goal: 1, Less: true}},
	{"all four measures in a connected network / Swarm", connectedToSwarm.on(filteredHosts).all(), Limit{Floor: 0.7}},
	{"all four measures in a connected network through the tunnel / bare WireGuard", tunnelToWireGuard.all(), Limit{Floor: 0.6}},
	{"TCP throughput in a managed network / Swarm", managedToSwarm.on(filteredHosts).sources(dockerStream), Limit{Floor: 0.75}},
	{"small packets, requests and new connections in a managed network / Swarm",
		managedToSwarm.on(filteredHosts).sources(dockerPackets, dockerRequests, dockerConnections), Limit{Floor: 0.6}},
	// Without br_netfilter, the overlay's bridge passes no packet to netfilter, so Swarm is a faster baseline.
	{"without `br_netfilter`: all four measures in a connected network / Swarm", connectedToSwarm.on(unfilteredHosts).all(), Limit{Floor: 0.5}},
	{"without `br_netfilter`: all four measures in a managed network / Swarm", managedToSwarm.on(unfilteredHosts).all(), Limit{Floor: 0.5}},
	{"fast path: all four measures / Swarm", fastToSwarm.all(), Limit{Floor: 1}},
	{"all four measures within one machine / a plain bridge", managedToBridge.all(), Limit{Floor: 0.6, Goal: 0.95}},
	{"fast path: the same", fastToBridge.all(), Limit{Floor: 0.85, Goal: 0.95}},
	{"all four measures of containers outside Stellar / a host without Stellar", unrelatedToBridge.all(), Limit{Floor: 0.65}},
	{"the same for their published ports", publishedToPlain.all(), Limit{Floor: 0.65}},
	{"the same for their egress", egressToPlain.all(), Limit{Floor: 0.65}},
	{"time of a plain `docker compose up` in a connected network / without Stellar", inBothDockers(connectedUpRatio), Limit{Floor: 1.6, Less: true}},
	{"time of `compose up` with Docker / without Stellar", inBothDockers(dockerUpRatio), Limit{Floor: 1.9, Less: true}},
	{"time for a name that Docker answers / without Stellar",
		inBothDockers("a name that Docker answers, Stellar / plain Docker"), Limit{Floor: 2.2, Goal: 1.5, Less: true}},
	{"TCP through a forwarded port / the tunnel itself, at 500 Mbit/s", []string{"Forward: TCP, forwarded port / the tunnel"}, Limit{Floor: 0.85, Goal: 0.95}},
	{"CPU time for a gigabyte through a forwarded port / HAProxy",
		[]string{"Forward: CPU time for a gigabyte, forwarded port / HAProxy"}, Limit{Floor: 1.25, Goal: 1, Less: true}},
	{"CPU time for a connection through a forwarded port / HAProxy",
		[]string{"Forward: CPU time for a connection, forwarded port / HAProxy"}, Limit{Floor: 1.25, Goal: 1, Less: true}},
	{"a visitor's download through a forwarded port / bare WireGuard, at 100 Mbit/s",
		[]string{"Visitor: download, forwarded port / bare WireGuard"}, Limit{Floor: 0.85, Goal: 0.97}},
	{"time of a small page during four such downloads / bare WireGuard",
		[]string{"Visitor: time of a page, forwarded port / bare WireGuard"}, Limit{Floor: 1.5, Goal: 1.1, Less: true}},
	{"TCP through an exit / the tunnel itself, at 500 Mbit/s", []string{"Exit: TCP, exit / the tunnel, at 500 Mbit/s"}, Limit{Floor: 0.85, Goal: 0.95}},
	{"the same without a rate limit", []string{"Exit: TCP, exit / the tunnel, without a limit"}, Limit{Goal: 0.95}},
	{"TCP to an external service / a container of the same node",
		[]string{"External: TCP, LAN device / container", "External: TCP, program of the host / container"}, Limit{Goal: 0.9}},
	{"time of an attach with IPv6 / IPv4 alone",
		inBothModes("IPv6: attach with IPv6 / with IPv4 alone, mode "), Limit{Floor: 1.6, Goal: 1.4, Less: true}},
	{"TCP to a published port by IPv6 / IPv4", inBothModes("IPv6: published port, IPv6 / IPv4, mode "), Limit{Floor: 0.7, Goal: 0.95}},
	{"first connections by IPv6 that succeed", []string{firstIPv6}, Limit{Goal: 100}},
}
