package forwards

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// TestPortChoosesReplica checks that a forwarded port ranks replicas as DNS does, and picks a replica even if none is
// healthy.
func TestPortChoosesReplica(t *testing.T) {
	t.Parallel()
	healthy, unhealthy, notReady := zone.Host{}, zone.Host{Unready: true}, zone.Host{Unready: true, Port: 80}
	for name, replicas := range map[string][]zone.Host{ // the last replica is the best
		"only unhealthy":          {unhealthy},
		"only not ready":          {notReady},
		"unhealthy and healthy":   {unhealthy, healthy},
		"not ready and unhealthy": {notReady, unhealthy},
	} {
		p := Planner{Self: "a", Directory: Directory{
			Machines: []Machine{{ID: "a", Name: "server"}},
			Ports:    []ipam.PortForward{{ListenPort: ipam.ListenPort{Node: "server", Port: 80, Count: 1}, Network: "default", Target: "web", TargetPort: 80}},
		}}
		p.Ports[0].Pin = ipam.NameOwner{Node: "server", Name: "web-1", Service: "web", ByLabel: true}
		last := netip.MustParseAddr("172.16.0.1")
		for _, h := range replicas {
			last = last.Next()
			h.Addr, h.Owner, h.Node, h.Network, h.Services = last, last.String(), "a", "default", []string{"web"}
			p.Hosts = append(p.Hosts, h)
		}
		if spec, _ := p.Plan(); spec.Listeners[0].Addr != last {
			t.Errorf("%s: the port leads to %s, want %s", name, spec.Listeners[0].Addr, last)
		}
	}
}

// A port passes to a better replica, also if the containers are named like their service.
func TestPortLeavesReplicaThatIsNotReady(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.play("+home/first plain labelled, +attic/second plain labelled, !home/first", true)
	b.hosts[0].Port, b.hosts[1].Port = 80, 80
	b.play("heal, >home/first", true)
	b.hosts[0].Unready = true
	b.play("heal, >attic/second", true)
}

// TestPortRanksMachineThatHasNotAnswered simulates a peer that has been silent since this node rebooted. The peer's
// replica must rank as unreachable, which is worse than unhealthy. DNS uses the same order.
func TestPortRanksMachineThatHasNotAnswered(t *testing.T) {
	t.Parallel()
	transit := netip.MustParseAddr("172.16.4.1")
	p := Planner{
		Self: "a", Directory: Directory{Machines: []Machine{{ID: "a", Name: "server"}, {ID: "b", Name: "home", Transit: transit}}},
		Peers:   []routes.Peer{{Subnet: netip.MustParsePrefix("172.16.4.0/24"), Path: routes.Direct}},
		Monitor: func() monitor.Snapshot { return monitor.Snapshot{"b": {Missing: true}} },
	}
	port := ipam.PortForward{ListenPort: ipam.ListenPort{Node: "server", Port: 80, Count: 1}}
	if got := p.candidate(port, Container{Host: zone.Host{Node: "b"}, Leases: []netip.Addr{transit.Next()}}); got.rank != zone.RankUnreachable {
		t.Errorf("got rank %d, want %d: %s", got.rank, zone.RankUnreachable, got.Problem.Message)
	}
}
