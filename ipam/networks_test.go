package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func stagingCmd() CreateNetwork {
	return CreateNetwork{Name: "staging", Prefix: mustPrefix("172.31.0.0/20"), SubnetBits: 26, Namespaces: "default"}
}

// TestCreateNetwork: each member has its subnet with the network, and who joins later too.
func TestCreateNetwork(t *testing.T) {
	t.Parallel()
	s := cluster(t, 3)
	ok(t, s, tokenCmd(4), Set{SettingEncrypt, ""}) // the latter raises the level
	ok(t, s, registerCmd(5))                       // it holds no subnet: it is no member yet
	ok(t, s, stagingCmd())
	unchanged(t, s, stagingCmd())
	prefixes := map[netip.Prefix]bool{}
	for i := 1; i <= 3; i++ {
		sub, has := s.SubnetIn("staging", nodeID(i))
		if !has || sub.Prefix.Bits() != 26 || !stagingCmd().Prefix.Contains(sub.Prefix.Addr()) {
			t.Errorf("node %d has %+v", i, sub)
		}
		prefixes[sub.Prefix] = true
	}
	if _, has := s.SubnetIn("staging", nodeID(5)); has || len(prefixes) != 3 {
		t.Errorf("subnets %v, node 5: %t", prefixes, has)
	}
	got := ok(t, s, joinCmd(4)).Results[0]
	if sub, _ := s.SubnetIn("staging", nodeID(4)); sub.State != Held || got.Subnet == sub.Prefix {
		t.Errorf("a later node has %+v, and was answered %s", sub, got.Subnet)
	}
	ok(t, s, RemoveNode{Node: nodeID(2)})
	if n := len(slices.Collect(s.SubnetsOf(nodeID(2)))); n > 0 {
		t.Errorf("a removed node holds %d subnets", n)
	}
}

func TestCreateNetworkRefuses(t *testing.T) {
	t.Parallel()
	s := cluster(t, 3)
	ok(t, s, Set{SettingEncrypt, ""}, ReserveAddress{Network: DefaultNetwork, Prefix: mustPrefix("172.17.0.0/16"), Reason: "used by the host of nodec"})
	ok(t, s, stagingCmd())
	for _, tt := range []struct {
		name string
		in   func(*CreateNetwork)
		want error
	}{
		{"a name in use", func(c *CreateNetwork) { c.Name, c.Prefix = "staging", mustPrefix("172.30.0.0/20") }, ErrNetworkExists},
		{"a name", func(c *CreateNetwork) { c.Name = "Pro D" }, ErrInvalid},
		{"nobody may use it", func(c *CreateNetwork) { c.Namespaces = "" }, ErrInvalid},
		{"namespaces out of order", func(c *CreateNetwork) { c.Namespaces = "b a" }, ErrInvalid},
		{"another network's", func(c *CreateNetwork) { c.Prefix = mustPrefix("172.31.8.0/24") }, ErrPrefixInUse},
		{"around another network", func(c *CreateNetwork) { c.Prefix = mustPrefix("172.31.0.0/16") }, ErrPrefixInUse},
		{"a node's subnet", func(c *CreateNetwork) { c.Prefix = mustPrefix("172.16.0.0/20") }, ErrPrefixInUse},
		{"a host's range", func(c *CreateNetwork) { c.Prefix = mustPrefix("172.17.4.0/22") }, ErrPrefixInUse},
		{"the nodes' own addresses", func(c *CreateNetwork) { c.Prefix = mustPrefix("192.0.2.0/24") }, ErrPrefixInUse},
		{"the whole cluster", func(c *CreateNetwork) { c.Prefix = mustPrefix("172.16.0.0/12") }, ErrPrefixInUse},
		{"too few subnets", func(c *CreateNetwork) { c.Prefix, c.SubnetBits = mustPrefix("172.30.0.0/24"), 25 }, ErrNoAvailableSubnets},
		{"a plan", func(c *CreateNetwork) { c.SubnetBits = 30 }, ErrInvalid},
	} {
		c := stagingCmd()
		c.Name, c.Prefix = "prod", mustPrefix("172.30.0.0/20")
		tt.in(&c)
		t.Log(tt.name, refused(t, s, tt.want, c).Err)
	}
	ok(t, s, RaiseGeneration{2})
	c := stagingCmd()
	c.Name, c.Prefix = "prod", mustPrefix("172.30.0.0/20")
	refused(t, s, ErrReclaiming, c)
}

func TestSetNetwork(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	ok(t, s, stagingCmd())
	made := s.Access("staging").Changed
	yes := true
	ok(t, s, SetNetwork{Name: "staging", Internal: &yes})
	unchanged(t, s, SetNetwork{Name: "staging", Internal: &yes, Namespaces: "default"})
	ok(t, s, SetNetwork{Name: "staging", Namespaces: "team-a team-b"})
	a := s.Access("staging")
	if !a.Internal || a.Admits("default") || !a.Admits("team-b") || a.Admits("team") || a.Changed <= made {
		t.Errorf("%+v", a)
	}
	if !s.Access(DefaultNetwork).Admits("anybody") {
		t.Error("the first network does not admit all")
	}
	ok(t, s, SetNetwork{Name: DefaultNetwork, Namespaces: "default"})
	refused(t, s, ErrInvalid, SetNetwork{Name: DefaultNetwork, Internal: &yes})
	refused(t, s, ErrNetworkNotFound, SetNetwork{Name: "prod", Internal: &yes})
}

func TestGrants(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	ok(t, s, stagingCmd())
	sql := Grant{"staging", DefaultNetwork, ProtocolTCP, 5432}
	all := Grant{From: "staging", To: DefaultNetwork}
	back := Grant{From: DefaultNetwork, To: "staging"}
	ok(t, s, AllowNetwork{sql}, AllowNetwork{all}, AllowNetwork{back})
	unchanged(t, s, AllowNetwork{sql})
	unchanged(t, s, DenyNetwork{Grant{"staging", DefaultNetwork, ProtocolTCP, 80}})
	changed := s.Access("staging").Changed
	ok(t, s, DenyNetwork{sql})
	equal(t, "grants", slices.Collect(s.Grants()), []Grant{back, all})
	ok(t, s, AllowNetwork{sql}, DenyNetwork{all})
	equal(t, "grants", slices.Collect(s.Grants()), []Grant{back})
	if s.Access("staging").Changed <= changed {
		t.Error("the network's version is that of before")
	}
	refused(t, s, ErrInvalid, AllowNetwork{Grant{From: "staging", To: "staging"}})
	refused(t, s, ErrInvalid, AllowNetwork{Grant{"staging", DefaultNetwork, 1, 7}})
	refused(t, s, ErrNetworkNotFound, AllowNetwork{Grant{From: "staging", To: "prod"}})
}

// TestRemoveNetwork: it goes with all that is in it, and one that is made anew shares
// nothing with it: no epoch, no number.
func TestRemoveNetwork(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	before := func() [32]byte { c := restoredFrom(t, s); c.index = 0; return c.Hash() }
	ok(t, s, Set{SettingEncrypt, ""})
	was := before()
	ok(t, s, stagingCmd(), AllowNetwork{Grant{From: "staging", To: DefaultNetwork}})
	sub, _ := s.SubnetIn("staging", nodeID(1))
	n, _ := s.Network("staging")
	ok(t, s, BindLease{Fence: sub.Fence(), Addr: sub.Prefix.Addr().Next().Next(), Owner: owner("a")},
		ReserveAddress{Network: "staging", Prefix: addrPrefix(sub.Prefix.Addr().Next().Next().Next()), Reason: "printer", Node: sub.Node, Epoch: sub.Epoch})
	refused(t, s, ErrNetworkInUse, RemoveNetwork{Name: "staging"})
	refused(t, s, ErrInvalid, RemoveNetwork{Name: DefaultNetwork, Force: true})
	ok(t, s, RemoveNetwork{Name: "staging", Force: true})
	refused(t, s, ErrNetworkNotFound, RemoveNetwork{Name: "staging"})
	s.access.delete(DefaultNetwork) // the grant's end is noted there
	if before() != was {
		t.Error("something of the network is left")
	}
	ok(t, s, stagingCmd())
	again, _ := s.SubnetIn("staging", nodeID(1))
	if m, _ := s.Network("staging"); again.Prefix != sub.Prefix || again.Epoch.Compare(sub.Epoch) <= 0 || m.ID == n.ID {
		t.Errorf("made anew: %+v, before: %+v", again, sub)
	}
}

func TestFreePrefix(t *testing.T) {
	t.Parallel()
	s := cluster(t, 3)
	find := func(bits int, used ...netip.Prefix) string {
		p, err := s.FreePrefix(bits, used)
		if err != nil {
			return ErrorFromCode(ErrorCode(err), "").Error()
		}
		return p.String()
	}
	equal(t, "the top", find(26), "172.31.240.0/20") // 64 subnets of /26
	equal(t, "large subnets", find(22), "172.31.0.0/16")
	equal(t, "below a host's", find(26, mustPrefix("172.31.255.0/24"), mustPrefix("172.31.192.0/20")), "172.31.224.0/20")
	equal(t, "the upper half is taken", find(26, mustPrefix("172.24.0.0/13")), "172.23.255.0/24")
	equal(t, "little is left of it", find(26, mustPrefix("172.24.0.0/14"), mustPrefix("172.28.0.0/15"), mustPrefix("172.30.0.0/16"),
		mustPrefix("172.31.0.0/17"), mustPrefix("172.31.128.0/18"), mustPrefix("172.31.192.0/19"), mustPrefix("172.31.224.0/20"), mustPrefix("172.31.240.0/21")),
		"172.31.252.0/22") // 12 subnets, so 16 of /26
	equal(t, "too large", find(16, mustPrefix("172.24.0.0/13"), mustPrefix("172.20.0.0/24")), ErrNoAvailableSubnets.Error())
	for i := range 200 {
		p, err := s.FreePrefix(26, nil)
		if err != nil {
			t.Fatal(err)
		}
		ok(t, s, CreateNetwork{Name: fmt.Sprint("n", i), Prefix: p, SubnetBits: 26, Namespaces: AllNamespaces})
	}
	small := New()
	ok(t, small, InitCluster{ClusterID: clusterID, Network: DefaultNetwork, Prefix: mustPrefix("10.0.0.0/24"), SubnetBits: 26},
		registerCmd(1), ClaimSubnet{Node: nodeID(1), Network: DefaultNetwork})
	s = small
	equal(t, "a small cluster", find(28), ErrNoAvailableSubnets.Error())
}

// drawNetworks returns a random command about networks.
func drawNetworks(t *rapid.T, s *State) Command {
	name := func() string { return rapid.SampledFrom([]string{"a", "b", "c", DefaultNetwork}).Draw(t, "name") }
	grant := Grant{name(), name(), rapid.SampledFrom([]uint8{0, 1, 6}).Draw(t, "protocol"), rapid.SampledFrom([]uint16{0, 0, 80}).Draw(t, "port")}
	allow := rapid.SampledFrom([]AllowFrom{"", "", AllowAny, AllowNone, AllowPrivate, "10.0.0.0/8", "private,203.0.113.0/24", "Private"}).Draw(t, "allow from")
	switch rapid.IntRange(0, 18).Draw(t, "networks") {
	case 13, 14, 15, 16:
		return drawProject(t)
	case 17:
		return GrowNetwork{Network: name(), Prefix: mustPrefix(rapid.SampledFrom([]string{"192.168.1.0/24", "192.168.3.0/24", "10.1.1.0/24"}).Draw(t, "prefix"))}
	case 18:
		return GrowNetwork{Node: nodeID(rapid.SampledFrom(propNodes).Draw(t, "node")), Network: name()}
	case 0, 1, 2:
		p := mustPrefix(rapid.SampledFrom([]string{"192.168.0.0/24", "192.168.3.0/24", "192.168.2.0/23", "10.1.0.0/24", "10.1.0.0/23", "192.0.2.0/24"}).Draw(t, "prefix"))
		return CreateNetwork{name(), p, rapid.SampledFrom([]int{26, 27}).Draw(t, "bits"), rapid.Bool().Draw(t, "internal"), "default", allow, false, false, ""}
	case 3:
		internal := rapid.Bool().Draw(t, "internal")
		return SetNetwork{name(), &internal, rapid.SampledFrom([]string{"", "x", "*", "b a"}).Draw(t, "namespaces"), allow, nil, new(rapid.SampledFrom([]string{"", "nodeb", "gone"}).Draw(t, "exit"))}
	case 4:
		return RemoveNetwork{name(), rapid.Bool().Draw(t, "force")}
	case 5:
		return AllowNetwork{grant}
	case 6:
		return DenyNetwork{grant}
	case 7, 8, 9:
		subnets := slices.Collect(s.Subnets())
		if len(subnets) == 0 {
			break
		}
		sub := rapid.SampledFrom(subnets).Draw(t, "subnet")
		return BindLease{Fence: sub.Fence(), Addr: drawAddr(t, sub.Prefix), Owner: drawOwner(t)}
	}
	return drawCommand(t, s)
}

// TestNetworksStaySound: whatever is asked about networks, nodes and leases, the state is
// sound after each entry, a repeated command changes nothing, a snapshot holds all of it, and
// a backup can be restored.
func TestNetworksStaySound(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		ok(t, s, InitCluster{ClusterID: clusterID, Network: DefaultNetwork, Prefix: mustPrefix("192.168.0.0/22"), SubnetBits: 26})
		backup := restoredFrom(t, s)
		for range rapid.IntRange(1, 50).Draw(t, "steps") {
			c := drawNetworks(t, s)
			if do(t, s, c).Results[0].Err != nil {
				continue
			}
			before := s.Hash()
			switch c.(type) {
			case CreateNetwork, SetNetwork, AllowNetwork, DenyNetwork, JoinNode, ClaimSubnet, GrowNetwork, UpProject, DownProject:
				if out := do(t, s, c); out.Results[0].Err != nil || s.Hash() != before || len(out.Deltas) > 0 {
					t.Fatalf("%+v the second time: %+v", c, out)
				}
			}
			restored := restoredFrom(t, s)
			equal(t, "derived", restored.derived, s.derived)
			if rapid.IntRange(0, 5).Draw(t, "backup") == 0 {
				backup = restored
			}
		}
		for _, side := range [][2]*State{{backup, s}, {s, backup}} {
			out, live := merged(t, side[0], side[1]), side[1]
			for name, n := range live.networks.all() {
				o := object{kindAllowFrom, name}
				if kept, _ := out.Network(name); kept.ID == n.ID && !side[0].revision(o).after(live.revision(o)) && out.AllowFrom(name).WiderThan(live.AllowFrom(name)) {
					t.Fatalf("restore widens %s from %s to %s", name, live.AllowFrom(name), out.AllowFrom(name))
				}
			}
		}
	})
}
