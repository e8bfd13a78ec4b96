package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

var front, back = ProjectNetwork{Name: "front"}, ProjectNetwork{Name: "back", Internal: true}

func fixedNetwork() ProjectNetwork {
	return ProjectNetwork{Name: "fixed", Subnet: mustPrefix("172.20.0.0/16"), Gateway: mustAddr("172.20.0.254"), IPRange: mustPrefix("172.20.5.0/24")}
}

func upCmd(n int, project string, networks ...ProjectNetwork) UpProject {
	return UpProject{Node: nodeID(n), Project: project, Namespace: "default", Networks: networks}
}

func joinProjectCmd(n int, networks ...ProjectNetwork) UpProject {
	c := upCmd(n, "shop", networks...)
	c.Join = true
	return c
}

func downCmd(n int, networks ...string) DownProject { return DownProject{nodeID(n), "shop", networks} }

func exists(s *State, network string) bool {
	_, ok := s.Network(network)
	return ok
}

func TestProjectSpansNodesOnRequest(t *testing.T) {
	t.Parallel()
	s := cluster(t, 3)
	ok(t, s, upCmd(1, "shop", front, back))
	unchanged(t, s, upCmd(1, "shop", front, back))
	equal(t, "subnets", []string{subnetOf(s, "front", 1), subnetOf(s, "back", 1), subnetOf(s, "back", 2)}, []string{"172.31.252.0/24", "172.31.248.0/24", ""})
	equal(t, "sources", []AllowFrom{s.AllowFrom("front"), s.AllowFrom("back")}, []AllowFrom{AllowPrivate, AllowNone})

	if r := refused(t, s, ErrProjectElsewhere, upCmd(2, "shop", ProjectNetwork{Name: "third"})); !strings.Contains(r.Err.Error(), "nodeb") {
		t.Errorf("the other node is not named: %v", r.Err)
	}
	refused(t, s, ErrSubnetNotFound, ClaimSubnet{nodeID(2), "front"})
	refused(t, s, ErrSubnetNotFound, GrowNetwork{Node: nodeID(2), Network: "front"})
	ok(t, s, joinProjectCmd(2, front), upCmd(2, "shop", back), tokenCmd(4), joinCmd(4))
	equal(t, "subnets", []string{subnetOf(s, "back", 2), subnetOf(s, "back", 4)}, []string{"172.31.249.0/24", ""})
	ok(t, s, joinProjectCmd(3, front), joinProjectCmd(4, front), tokenCmd(5), joinCmd(5), joinProjectCmd(5, front))
	equal(t, "grown", prefixesOf(s, "front"), "172.31.252.0/22 172.31.244.0/22")

	run(t, s, 2, "back", "db")
	unchanged(t, s, DownProject{nodeID(1), "blog", []string{"front", "back", DefaultNetwork}})
	ok(t, s, downCmd(1, "front", "back"), downCmd(2, "front", "back"), downCmd(3, "front"), downCmd(4, "front"))
	equal(t, "a subnet with a container stays", subnetOf(s, "back", 2), "172.31.249.0/24")
	ok(t, s, RemoveNode{Node: nodeID(5)}, RemoveNode{Node: nodeID(2), Force: true})
	equal(t, "front, and back with a quarantined subnet", []bool{exists(s, "front"), exists(s, "back")}, []bool{false, true})
	ok(t, s, ReleaseSubnet{"back", mustPrefix("172.31.249.0/24")})
	equal(t, "back", exists(s, "back"), false)
}

// TestUpProjectIsAtomic: each refusal concerns the last network, and leaves nothing of the first.
func TestUpProjectIsAtomic(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, stagingCmd(), upCmd(1, "blog", ProjectNetwork{Name: "blog"}), upCmd(1, "shop", fixedNetwork(), back))
	subnet := func(p string) ProjectNetwork { return ProjectNetwork{Name: "new", Subnet: mustPrefix(p)} }
	for _, tt := range []struct {
		in   ProjectNetwork
		want error
	}{
		{ProjectNetwork{Name: "staging"}, ErrNetworkExists},
		{ProjectNetwork{Name: DefaultNetwork}, ErrNetworkExists},
		{ProjectNetwork{Name: "blog"}, ErrNetworkExists},
		{ProjectNetwork{Name: "host"}, ErrInvalid},
		{front, ErrInvalid},
		{fixedNetwork(), ErrSubnetInUse},
		{ProjectNetwork{Name: "fixed"}, ErrSubnetInUse},
		{ProjectNetwork{Name: "back"}, ErrNetworkInUse},
		{ProjectNetwork{Name: "back", Internal: true, Subnet: mustPrefix("172.21.0.0/24")}, ErrNetworkInUse},
		{subnet("172.20.1.0/24"), ErrPrefixInUse},
		{subnet("172.16.4.0/24"), ErrPrefixInUse},
		{subnet("10.5.0.0/16"), ErrInvalid},
		{subnet("172.22.0.0/15"), ErrInvalid},
		{subnet("172.22.0.1/24"), ErrInvalid},
		{subnet("fd00::/24"), ErrInvalid},
		{ProjectNetwork{Name: "new", Gateway: mustAddr("172.22.0.1")}, ErrInvalid},
		{ProjectNetwork{Name: "new", Subnet: mustPrefix("172.22.0.0/24"), IPRange: mustPrefix("172.22.0.0/23")}, ErrInvalid},
	} {
		t.Log(refused(t, s, tt.want, joinProjectCmd(2, front, tt.in)).Err)
	}
	c := upCmd(1, "shop", back)
	c.Namespace = "team-a"
	refused(t, s, ErrNetworkExists, c)
	refused(t, s, ErrNetworkExists, CreateNetwork{Name: "back", Prefix: mustPrefix("172.31.248.0/22"), SubnetBits: 24, Internal: true, Namespaces: "default"})
	c = joinProjectCmd(2, front, subnet("10.5.0.0/28"), ProjectNetwork{Name: "top", Subnet: mustPrefix("172.31.244.0/24")})
	c.Outside, c.HostRanges = true, []netip.Prefix{mustPrefix("172.31.240.0/24")}
	ok(t, s, c)
	equal(t, "subnets", []string{subnetOf(s, "new", 2), subnetOf(s, "front", 2)}, []string{"10.5.0.0/28", "172.31.236.0/24"})
}

func TestChangedProjectNetwork(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, upCmd(1, "shop", front, fixedNetwork()), joinProjectCmd(2, front))
	closed := ProjectNetwork{Name: "front", Internal: true}
	ok(t, s, upCmd(1, "shop", closed))
	equal(t, "closed", [2]any{s.Access("front").Internal, s.AllowFrom("front")}, [2]any{true, AllowNone})
	refused(t, s, ErrNetworkInUse, upCmd(2, "shop", front))
	ok(t, s, downCmd(2, "front"), upCmd(1, "shop", front))
	equal(t, "opened by its only node", s.Access("front").Internal, false)

	run(t, s, 1, "fixed", "db")
	changed := fixedNetwork()
	changed.IPRange = mustPrefix("172.20.6.0/24")
	ok(t, s, upCmd(1, "shop", changed))
	n, _ := s.Network("fixed")
	equal(t, "definition", n.Definition(s.Access("fixed")), changed)
	smaller := ProjectNetwork{Name: "fixed", Subnet: mustPrefix("172.20.0.0/24")}
	refused(t, s, ErrNetworkInUse, upCmd(1, "shop", smaller))
	sub, _ := s.SubnetIn("fixed", nodeID(1))
	ok(t, s, ReleaseLease{sub.Fence(), mustAddr("172.20.0.2"), owner("db")}, upCmd(1, "shop", smaller))
	equal(t, "subnet", subnetOf(s, "fixed", 1), "172.20.0.0/24")
}

// TestNetworkIDsAreNotReused: one entry creates several networks, and the next entries remove and create them.
func TestNetworkIDsAreNotReused(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	ok(t, s, upCmd(1, "shop", front, back, fixedNetwork()))
	was, _ := s.Network("fixed")
	ok(t, s, downCmd(1, "front", "back", "fixed"))
	ok(t, s, upCmd(1, "shop", fixedNetwork()))
	if is, _ := s.Network("fixed"); is.ID <= was.ID {
		t.Errorf("ID %d after %d", is.ID, was.ID)
	}
}

func TestProjectNetworkLimit(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	all := upCmd(1, "shop")
	for i := range MaxProjectNetworks {
		all.Networks = append(all.Networks, ProjectNetwork{Name: fmt.Sprint("n", i)})
	}
	more := upCmd(1, "blog", front)
	if err := s.Admit(all, more); !errors.Is(err, ErrLimit) {
		t.Errorf("two commands in flight: %v", err)
	}
	ok(t, s, all)
	if err := s.Admit(more); !errors.Is(err, ErrLimit) {
		t.Errorf("one more: %v", err)
	}
	if err := s.Admit(all, upCmd(2, "blog", front)); err != nil {
		t.Errorf("the same again, and another node: %v", err)
	}
}

func TestRecoveryOfProjects(t *testing.T) {
	t.Parallel()
	now := cluster(t, 1)
	ok(t, now, followerCmd(2), ClaimSubnet{nodeID(2), DefaultNetwork}, upCmd(1, "shop", front, back), joinProjectCmd(2, front))
	backup := restoredFrom(t, now)
	ok(t, now, downCmd(1, "back"), downCmd(2, "front"))
	ok(t, now, joinProjectCmd(2, front, fixedNetwork()))
	run(t, now, 2, "fixed", "db")
	for name, s := range map[string]*State{"restore": merged(t, backup, now), "exact": mergedExactly(t, backup, now), "lost disk": merged(t, backup, New())} {
		refused(t, s, ErrReclaiming, upCmd(1, "blog", ProjectNetwork{Name: "blog"}))
		equal(t, name+": a network that all have left", exists(s, "back"), name == "lost disk")
		ok(t, s, downCmd(1, "front", "back"))
		equal(t, name+": removed during the reclaim", exists(s, "back"), name == "lost disk")
		reclaim(t, s, now, 2)
		equal(t, name+": after the reclaim", exists(s, "back"), false)
		equal(t, name+": subnet after joining again", subnetOf(s, "front", 2), "172.31.254.0/24")
		n, _ := s.Network("fixed")
		equal(t, name+": definition", n.Definition(s.Access("fixed")), fixedNetwork())
		unchanged(t, s, upCmd(2, "shop", front, fixedNetwork()))
		ok(t, s, downCmd(2, "front"))
		equal(t, name+": front", exists(s, "front"), false)
	}
}

// drawProject returns a random command about projects, whose networks have the names of drawNetworks.
func drawProject(t *rapid.T) Command {
	node, project := rapid.SampledFrom(propNodes).Draw(t, "node"), rapid.SampledFrom([]string{"shop", "shop", "blog"}).Draw(t, "project")
	names := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "p", "q"}), 1, 2, rapid.ID).Draw(t, "names")
	if rapid.IntRange(0, 2).Draw(t, "down") == 0 {
		return DownProject{nodeID(node), project, names}
	}
	if rapid.IntRange(0, 3).Draw(t, "place") == 0 {
		return SetPlacement{Placement{Node: nodeID(node), Project: project, Joined: rapid.Bool().Draw(t, "joined"), Services: rapid.SampledFrom([]string{"", "db"}).Draw(t, "services")}}
	}
	c := upCmd(node, project)
	c.Former = map[string]netip.Prefix{names[0]: rapid.SampledFrom([]netip.Prefix{
		{}, mustPrefix("192.168.13.0/24"), mustPrefix("192.168.9.64/26"), mustPrefix("192.168.0.0/24"), mustPrefix("192.168.3.16/28"), mustPrefix("10.1.0.0/24"),
	}).Draw(t, "former")}
	c.Join, c.Outside = rapid.Bool().Draw(t, "join"), rapid.Bool().Draw(t, "outside")
	for _, name := range names {
		subnet := rapid.SampledFrom([]netip.Prefix{{}, {}, {}, mustPrefix("192.168.3.16/28"), mustPrefix("192.168.2.0/24"), mustPrefix("10.1.0.0/16")}).Draw(t, "subnet")
		c.Networks = append(c.Networks, ProjectNetwork{Name: name, Internal: rapid.Bool().Draw(t, "internal"), Subnet: subnet})
	}
	return c
}

// TestProjectsStaySound: members bring projects up and down and join, while networks grow. The state
// is sound after each entry, a refusal changes nothing, and any two moments of it can be merged and reclaimed.
func TestProjectsStaySound(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		ok(t, s, InitCluster{ClusterID: clusterID, Network: DefaultNetwork, Prefix: mustPrefix("192.168.0.0/20"), SubnetBits: 27, AllowFrom: AllowNone},
			tokenCmd(1), joinCmd(1), CreateNetwork{Name: "c", Prefix: mustPrefix("192.168.15.0/24"), SubnetBits: 24, Namespaces: "default"},
			placeCmd(1, "app")) // so that no refused entry raises the level
		backup := restoredFrom(t, s)
		for range rapid.IntRange(1, 25).Draw(t, "steps") {
			switch n := rapid.SampledFrom(propNodes).Draw(t, "member"); rapid.IntRange(0, 6).Draw(t, "step") {
			case 0:
				backup = restoredFrom(t, s)
			case 1, 2:
				do(t, s, tokenCmd(n), joinCmd(n))
			default:
				before := s.Hash()
				if out := do(t, s, drawProject(t)); out.Results[0].Err != nil && s.Hash() != before {
					t.Fatalf("refused with %v, yet the state has changed", out.Results[0].Err)
				}
			}
		}
		for _, out := range []*State{merged(t, backup, s), merged(t, s, backup), merged(t, backup, New())} {
			for m := range s.Nodes() {
				ok(t, out, RegisterNode{Node: m.ID, Name: m.Name, MachineID: m.MachineID, Mode: m.Mode})
			}
			for m := range s.Nodes() {
				ok(t, out, s.Holdings(m.ID).Reclaim(out)...)
			}
			for sub := range s.Subnets() {
				if got, _ := out.SubnetIn(sub.Network, sub.Node); sub.State == Held && got.Fence() != sub.Fence() {
					t.Fatalf("%+v came back as %+v", sub, got)
				}
			}
		}
	})
}

func TestPickIn(t *testing.T) {
	t.Parallel()
	p, block, gateway := NewPicker(mustPrefix("10.0.0.0/24"), 0), mustPrefix("10.0.0.8/31"), mustAddr("10.0.0.8")
	for range 2 { // a free address, then a cooling one
		a, err := p.PickIn(block, gateway)
		if _, full := p.PickIn(block, gateway); a != mustAddr("10.0.0.9") || err != nil || !errors.Is(full, ErrNoAvailableIP) {
			t.Fatal(a, err, full)
		}
		p.Release(a, 0)
	}
}

func TestRefusalsHidePlaceholderProject(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, upCmd(1, "_front", front))
	n, _ := s.Network("front")
	for _, tt := range []struct {
		command Command
		want    error
	}{
		{upCmd(2, "_front", front), ErrProjectElsewhere},
		{upCmd(2, "shop", front), ErrNetworkExists},
		{ClaimSubnet{nodeID(2), "front"}, ErrSubnetNotFound},
		{CreateNetwork{Name: "front", Prefix: n.Prefix, SubnetBits: n.SubnetBits, Namespaces: "default"}, ErrNetworkExists},
	} {
		if r := refused(t, s, tt.want, tt.command); strings.Contains(r.Err.Error(), "_front") {
			t.Errorf("%T: %v", tt.command, r.Err)
		}
	}
}
