package main

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/apitest"
	"stellar.io/stellar/ipam"
)

func TestLosses(t *testing.T) {
	t.Parallel()
	port := func(node string, number int, reach string) api.PortForward {
		return api.PortForward{Node: node, Network: "code", Target: "git", PublishedPort: api.PublishedPort{Protocol: "tcp", HostPort: number, ContainerPort: number, Count: 1, Reach: reach}}
	}
	in := nodeInventory{
		ports:      []api.PortForward{port("old", 2222, "anyone"), port("old", 3000, "anyone"), port("new", 2222, "anyone"), port("new", 3000, "private")},
		placements: []api.Placement{{Project: "blog", Node: "old", Recorded: true, Services: []string{"cache", "proxy"}}, {Project: "code", Node: "new", Recorded: true, Services: []string{"git"}}},
		subnets: []api.Subnet{
			{Network: "default", Subnet: netip.MustParsePrefix("10.64.0.0/22"), Node: "old", State: api.SubnetHeld},
			{Network: "blog", Subnet: netip.MustParsePrefix("10.79.0.0/24"), Node: "old", State: api.SubnetHeld},
			{Network: "code", Subnet: netip.MustParsePrefix("10.78.0.0/24"), Node: "new", State: api.SubnetHeld},
			{Network: "code", Subnet: netip.MustParsePrefix("10.78.1.0/24"), Node: "old", State: api.SubnetQuarantined},
		},
		networks: []api.Network{{Name: "default"}, {Name: "blog", Project: "blog"}, {Name: "code", Project: "code", Exit: "old"}},
		grants:   []api.NetworkGrant{{From: "code", To: "blog", Port: "tcp/80"}, {From: "default", To: "code"}},
		settings: []api.Setting{{Key: "relay", Value: "old"}, {Key: "router/1", Value: "192.168.2.2"}, {Key: "router/2", Value: "192.168.2.3"}},
	}
	want := []string{
		"the forwarded port 2222/tcp to git:2222 in network code; port 2222/tcp of node new stays",
		"the forwarded port 3000/tcp to git:3000 in network code; no other node forwards it",
		"the exit of network code, which has no internet until you type `stellar network set code --exit NODE`",
		"the record of its services in project blog: cache, proxy",
		"its subnet 10.79.0.0/24 of network blog, which becomes free",
		"the network blog of project blog, with its settings and reservations",
		"the grant from network code to blog, for tcp/80",
		"its relay between the nodes behind NATs; another node with a public address takes over, if there is one",
		"its setting router=192.168.2.2",
	}
	if diff := cmp.Diff(want, departure{node: api.Node{Name: "old", ID: "1"}}.losses(in)); diff != "" {
		t.Errorf("of the member (-want +got):\n%s", diff)
	}
	tombstone := departure{node: api.Node{Name: "old", ID: "3", Status: api.NodeRemoved}, force: true, dead: true}
	if diff := cmp.Diff([]string{"its subnet 10.78.1.0/24 of network code, which becomes free"}, tombstone.losses(in)); diff != "" {
		t.Errorf("of a tombstone with the member's name (-want +got):\n%s", diff)
	}
}

func TestLossesNamePinnedPorts(t *testing.T) {
	t.Parallel()
	port := func(node, pinnedTo string) api.PortForward {
		listen := api.PublishedPort{Protocol: "tcp", HostPort: 80, ContainerPort: 80, Count: 1}
		return api.PortForward{Node: node, Network: "proxy", Target: "web", PublishedPort: listen, Pin: ipam.NameOwner{Node: pinnedTo, Name: "web"}}
	}
	got := departure{node: api.Node{Name: "old"}}.losses(nodeInventory{ports: []api.PortForward{port("server", "old"), port("spare", "attic")}})
	want := []string{"the target of port 80/tcp of node server, container web on node old, so that the port closes; " +
		"to give the port another target, type on a control node: `stellar port add 80/tcp web:80 --network proxy --node server --pin NODE`"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestSuccessorHasTheSameAllowList(t *testing.T) {
	t.Parallel()
	port := func(node string, list ipam.AllowFrom) api.PortForward {
		listen := api.PublishedPort{Protocol: "tcp", HostPort: 2222, ContainerPort: 22, Count: 1, Reach: "anyone"}
		return api.PortForward{Node: node, Network: "code", Target: "git", PublishedPort: listen, AllowFrom: list}
	}
	const differs = "port 2222/tcp of node new does not replace it, because that port "
	const command = ", type `stellar port add 2222/tcp git:22 --network code --node new --allow-from "
	const restrict, open = "; to give it this port's allow-list" + command, "; to open it to all clients" + command
	for want, ports := range map[string][]api.PortForward{
		differs + "admits all clients" + restrict + "private`":         {port("old", "private"), port("new", "")},
		differs + "admits only 203.0.113.0/24" + restrict + "private`": {port("old", "private"), port("new", "203.0.113.0/24")},
		differs + "admits only private" + open + "any`":                {port("old", ""), port("new", "private")},
		"port 2222/tcp of node spare stays":                            {port("old", "private"), port("new", ""), port("spare", "private")},
	} {
		got := departure{node: api.Node{Name: "old"}}.lostPorts(nodeInventory{ports: ports})
		if diff := cmp.Diff([]string{"the forwarded port 2222/tcp to git:22 in network code; " + want}, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}

func TestLossesHidePlaceholderProject(t *testing.T) {
	t.Parallel()
	in := nodeInventory{
		subnets:  []api.Subnet{{Network: "proxy", Subnet: netip.MustParsePrefix("10.79.0.0/24"), Node: "old", State: api.SubnetHeld}},
		networks: []api.Network{{Name: "proxy", Project: "_proxy"}},
	}
	want := []string{"the network proxy, with its settings and reservations"}
	if diff := cmp.Diff(want, departure{node: api.Node{Name: "old"}}.lostNetworks(in)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestLostNetworksMatchTheState checks that lostNetworks predicts exactly the networks that ipam.RemoveNode deletes. It
// removes two nodes, with every combination of a normal, a forced and a dead-node removal.
func TestLostNetworksMatchTheState(t *testing.T) {
	t.Parallel()
	removals := []departure{{}, {force: true}, {force: true, dead: true}}
	for _, first := range removals {
		for _, second := range removals {
			s := stateWithProjects(t)
			first.node, second.node = api.Node{Name: "old"}, api.Node{Name: "home"}
			burial := departure{node: api.Node{Name: "old", Status: api.NodeRemoved}, force: true, dead: true}
			for i, d := range []departure{first, second, burial} {
				before := inventoryOf(s)
				mustApply(t, s, ipam.RemoveNode{Node: apitest.IDOf(d.node.Name), Force: d.force, Dead: d.dead})
				predicted := strings.Join(d.lostNetworks(before), "\n")
				for _, n := range before.networks {
					if _, stays := s.Network(n.Name); stays == strings.Contains(predicted, "the network "+n.Name+" ") {
						t.Errorf("step %d after %+v and %+v: network %s stays: %t; the prediction is %q", i, first, second, n.Name, stays, predicted)
					}
				}
			}
		}
	}
}

// stateWithProjects returns a cluster state with two projects. Project "solo" runs only on node "old". Project "split"
// runs on the nodes "old" and "home", and uses a different network on each node.
func stateWithProjects(t *testing.T) *ipam.State {
	t.Helper()
	s := ipam.New()
	mustApply(t, s, ipam.InitCluster{ClusterID: apitest.ClusterID, Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	for i, name := range []string{"old", "home", "new"} {
		id := apitest.IDOf(name)
		mustApply(t, s, ipam.RegisterNode{Node: id, Name: name, MachineID: name, Address: fmt.Sprintf("192.0.2.%d:9640", i+1), Version: "v9.9.9", Mode: ipam.ModeBridge, Role: ipam.RoleServer})
		mustApply(t, s, ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork})
	}
	up := func(node, project, network string) {
		id := apitest.IDOf(node)
		mustApply(t, s, ipam.UpProject{Node: id, Project: project, Namespace: "default", Join: true, Networks: []ipam.ProjectNetwork{{Name: network}}})
		mustApply(t, s, ipam.SetPlacement{Placement: ipam.Placement{Node: id, Project: project, Joined: project == "split", Services: "app"}})
	}
	up("old", "solo", "solo-default")
	up("old", "split", "split-front")
	up("home", "split", "split-back")
	return s
}

func mustApply(t *testing.T, s *ipam.State, c ipam.Command) {
	t.Helper()
	data, err := ipam.Envelope{Commands: []ipam.Command{c}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if out, err := s.Apply(s.Index()+1, data); err != nil || out.Results[0].Err != nil {
		t.Fatalf("%+v: %v, %+v", c, err, out.Results)
	}
}

// inventoryOf returns the networks, subnets and placements of a state, as the agent lists them.
func inventoryOf(s *ipam.State) (in nodeInventory) {
	c, _ := s.Cluster()
	for _, n := range c.Networks {
		in.networks = append(in.networks, api.Network{Name: n.Name, Project: n.Project.Name})
	}
	for sub := range s.Subnets() {
		n, _ := s.Node(sub.Node)
		in.subnets = append(in.subnets, api.Subnet{Network: sub.Network, Subnet: sub.Prefix, Node: n.Name, State: sub.State.String()})
	}
	for p := range s.Placements() {
		n, _ := s.Node(p.Node)
		up := slices.ContainsFunc(in.subnets, func(sub api.Subnet) bool { return sub.Node == n.Name && strings.HasPrefix(sub.Network, p.Project+"-") })
		in.placements = append(in.placements, api.Placement{Project: p.Project, Node: n.Name, Recorded: true, Joined: p.Joined, Up: up})
	}
	return in
}
