package joining

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// TestReplaceNamesClients: a machine that takes its own place keeps its clients and host names,
// also if the state lists a member with an old version; another is told which clients it has cut off.
func TestReplaceNamesClients(t *testing.T) {
	t.Parallel()
	for _, version := range []ipam.Version{ipam.VersionOf("new"), "old (level 2)"} {
		synctest.Test(t, func(t *testing.T) { testReplaceNamesClients(t, version) })
	}
}

func testReplaceNamesClients(t *testing.T, otherMember ipam.Version) {
	p, _ := runStore(t, loneNode(t))
	own, _, err := p.AwaitSubnet(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lone.Propose(t, p.Store, ipam.AddClient{Fence: own.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.9"), Client: ipam.Client{Name: "laptop", Key: [32]byte{1}}})
	web := ipam.BindLease{
		Fence: own.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.2"), Hostname: "web",
		Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: "x", Interface: "eth0"},
	}
	lone.Propose(t, p.Store, web, ipam.RegisterNode{Node: ipam.NodeID(strings.Repeat("d", 32)), Name: "d", Mode: ipam.ModeBridge, Version: otherMember})
	lone.Propose(t, p.Store, ipam.BindLease{
		Fence: own.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.3"),
		Owner: ipam.Owner{Kind: ipam.OwnerCNI, Namespace: project.ExternalNamespace, ID: "nas", Interface: "eth0"},
	})
	gone := ipam.Node{ID: p.Identity().ID}
	for i, resume := range []bool{true, false} {
		id := ipam.NodeID(strings.Repeat("bc"[i:i+1], 32))
		token := ipam.CreateToken{ID: string(id[:16]), SecretHash: [32]byte{1}, Role: ipam.RoleServer, Expires: 2, Now: 1}
		lone.Propose(t, p.Store, token)
		j := admission{gone: gone, command: ipam.JoinNode{
			RegisterNode: ipam.RegisterNode{Node: id, Name: "a", Mode: ipam.ModeBridge, Version: ipam.VersionOf("new")},
			TokenID:      token.ID, SecretHash: token.SecretHash, KeyHash: [32]byte{2}, Now: 1, Network: ipam.DefaultNetwork, Replace: "a",
		}}
		former, want := gone.ID, ""
		if !resume {
			former, want = "", "laptop"
		}
		err := p.proposeJoin(t.Context(), &j, former)
		if err != nil || strings.Join(j.cutOff, " ") != want {
			t.Errorf("resume %t: %v; cut off: %v", resume, err, j.cutOff)
		}
		if lostNAS := j.lostServices["nas"] == ipam.DefaultNetwork; lostNAS == resume || len(j.lostServices) > 1 {
			t.Errorf("resume %t: the lost external services are %v", resume, j.lostServices)
		}
		p.Store.View(func(s *ipam.State) {
			if l, _ := s.Lease(web.Addr); (l.Hostname == "web") != resume {
				t.Errorf("resume %t beside version %s: %+v", resume, otherMember, l)
			}
		})
		gone.ID = id
	}
}

// TestReplaceKeepsServices: the new machine has the compose services of the machine that it replaces,
// and no others.
func TestReplaceKeepsServices(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name     string
		projects int
		services string
		resume   bool
	}{
		{name: "another machine", projects: 2, services: "db,web"},
		{name: "the same machine", projects: 2, services: "db,web", resume: true},
		{name: "more than one entry holds", projects: 100, services: strings.Repeat("s", 8000)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { testReplaceKeepsServices(t, tt.projects, tt.services, tt.resume) })
		})
	}
}

func testReplaceKeepsServices(t *testing.T, projects int, services string, resume bool) {
	p, _ := runStore(t, loneNode(t))
	if _, _, err := p.AwaitSubnet(t.Context()); err != nil {
		t.Fatal(err)
	}
	old := ipam.RegisterNode{Node: ipam.NodeID(strings.Repeat("b", 32)), Name: "home", Mode: ipam.ModeBridge, Version: ipam.VersionOf("new")}
	successor := old
	successor.Node = ipam.NodeID(strings.Repeat("c", 32))
	token := ipam.CreateToken{ID: strings.Repeat("c", 16), SecretHash: [32]byte{1}, Role: ipam.RoleServer, Expires: 2, Now: 1}
	proxy := ipam.Placement{Node: p.Identity().ID, Project: "shop0", Joined: true, Services: "proxy"}
	lone.Propose(t, p.Store, old, token, ipam.SetPlacement{Placement: proxy})
	want := []ipam.Placement{proxy}
	for i := range projects {
		placement := ipam.Placement{Node: old.Node, Project: fmt.Sprint("shop", i), Joined: true, Services: services, Named: "web", Volumes: "db", Uses: "edge"}
		lone.Propose(t, p.Store, ipam.SetPlacement{Placement: placement})
		placement.Node = successor.Node
		want = append(want, placement)
	}

	j := admission{gone: ipam.Node{ID: old.Node}, command: ipam.JoinNode{
		RegisterNode: successor, Replace: old.Name, Network: ipam.DefaultNetwork,
		TokenID: token.ID, SecretHash: token.SecretHash, KeyHash: [32]byte{2}, Now: 1,
	}}
	var former ipam.NodeID
	if resume {
		former = old.Node
	}
	if err := p.proposeJoin(t.Context(), &j, former); err != nil {
		t.Fatal(err)
	}

	var got []ipam.Placement
	p.Store.View(func(s *ipam.State) { got = slices.Collect(s.Placements()) })
	if len(got) != len(want) {
		t.Fatalf("%d placements, want %d", len(got), len(want))
	}
	for _, placement := range want {
		if !slices.Contains(got, placement) {
			t.Errorf("project %s is not recorded unchanged for node %s", placement.Project, placement.Node.Short())
		}
	}
}
