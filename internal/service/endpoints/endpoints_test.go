package endpoints

import (
	"fmt"
	"net/netip"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/admin"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/service/leases"
	"stellar.io/stellar/ipam"
)

// largeState is a cluster of so many nodes, with leases in turn on each but the first.
func largeState(t testing.TB, nodes, leases int) *ipam.State {
	t.Helper()
	s := ipam.New()
	do := func(cmds ...ipam.Command) {
		t.Helper()
		data, err := ipam.Envelope{Commands: cmds}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		out, err := s.Apply(s.Index()+1, data)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range out.Results {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
		}
	}
	do(ipam.InitCluster{ClusterID: "c0ffee00c0ffee00c0ffee00c0ffee00", Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	for i := range nodes {
		id := nodeOf(i)
		do(ipam.RegisterNode{Node: id, Name: fmt.Sprintf("node-%04d", i), Address: "192.0.2.1:9640", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork},
			ipam.SetFacts{Facts: ipam.Facts{Node: id, Link: linkOf(i)}})
	}
	held := map[ipam.NodeID]ipam.Subnet{}
	for sub := range s.Subnets() {
		held[sub.Node] = sub
	}
	next := map[ipam.NodeID]netip.Addr{}
	for i := range leases {
		id := nodeOf(1 + i%(nodes-1))
		sub := held[id]
		a, ok := next[id]
		if !ok {
			a = sub.Gateway()
		}
		a = a.Next()
		next[id] = a
		o := ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: fmt.Sprintf("c%d", i), Created: 1, Interface: "eth0"}
		do(ipam.BindLease{Fence: sub.Fence(), Addr: a, Owner: o}, ipam.MarkLease{Fence: sub.Fence(), Addr: a, Owner: o, State: ipam.Attached})
	}
	return s
}

func nodeOf(i int) ipam.NodeID { return ipam.NodeID(fmt.Sprintf("%032x", i+1)) }

// linkOf is a node's address behind the one that it advertises.
func linkOf(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}) }

// replica is a cluster that only has a state.
type replica struct {
	leases.Cluster
	state *ipam.State
}

func (r replica) View(read func(*ipam.State)) { read(r.state) }

// describer builds a cluster, and returns a function that lists and checks its nodes, subnets
// and endpoints, as one refresh of the web page does.
func describer(t testing.TB, nodes, owners int) func() {
	s := largeState(t, nodes, owners)
	subnetsOf := leases.Backend{Parts: func() (*leases.Parts, error) { return &leases.Parts{Cluster: replica{state: s}}, nil }}
	return func() {
		all, elsewhere := admin.DescribeNodes(s, nodeOf(0), nodeOf(1), membership.Presence{}), replicated(s, nodeOf(0))
		subnets, err := subnetsOf.Subnets(t.Context())
		if err != nil || len(all) != nodes || len(subnets) != nodes || len(elsewhere) != owners {
			t.Fatalf("%d nodes, %d subnets, %d endpoints: %v", len(all), len(subnets), len(elsewhere), err)
		}
		if e := elsewhere[0]; e.State != api.StateAttached || e.Node != "node-0001" || e.Container == "" || !e.Address.IsValid() {
			t.Fatalf("%+v", e)
		}
	}
}

func TestDescribeCluster(t *testing.T) {
	t.Parallel()
	describer(t, 64, 500)()
}

func TestReplicated(t *testing.T) {
	t.Parallel()
	s := largeState(t, 3, 4)
	if got := replicated(s, nodeOf(1)); len(got) != 2 {
		t.Errorf("%d endpoints on other nodes, want 2: %+v", len(got), got)
	}
	if d := admin.DescribeNodes(s, nodeOf(1), nodeOf(0), membership.Presence{Raft: map[ipam.NodeID]string{nodeOf(2): api.RaftSilent}}); len(d) != 3 || !d[1].Self || d[1].Link != linkOf(1) || d[1].Endpoints != 2 || d[0].Role != "leader" || d[2].Status != api.NodeLost {
		t.Errorf("%+v", d)
	}
}
