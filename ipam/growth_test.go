package ipam

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// fullNetwork returns two nodes and a network with room for two, as a release would have stored them.
func fullNetwork(t *testing.T, prefix string) *State {
	t.Helper()
	s := cluster(t, 2)
	ok(t, s, CreateNetwork{Name: "shop", Prefix: mustPrefix(prefix), SubnetBits: 25, Namespaces: "default"})
	return s
}

func prefixesOf(s *State, name string) string {
	n, _ := s.Network(name)
	return strings.TrimSpace(n.Prefix.String() + " " + string(n.Added))
}

func subnetOf(s *State, network string, n int) string {
	sub, _ := s.SubnetIn(network, nodeID(n))
	if sub.State == 0 {
		return ""
	}
	return sub.Prefix.String()
}

// TestNetworkGrowsFromLevel3: older members apply the entries of levels 1 and 2, so those grow nothing.
func TestNetworkGrowsFromLevel3(t *testing.T) {
	t.Parallel()
	s := fullNetwork(t, "172.31.255.0/24")
	ok(t, s, tokenCmd(3), joinCmd(3))
	refused(t, s, ErrNoAvailableSubnets, ClaimSubnet{nodeID(3), "shop"})
	equal(t, "at level 2", prefixesOf(s, "shop"), "172.31.255.0/24")

	got := ok(t, s, GrowNetwork{Node: nodeID(3), Network: "shop"}).Results[0]
	equal(t, "prefixes", prefixesOf(s, "shop"), "172.31.255.0/24 172.31.192.0/19")
	equal(t, "subnet", got.Subnet.String(), "172.31.192.0/25")
	unchanged(t, s, GrowNetwork{Node: nodeID(3), Network: "shop"})
	run(t, s, 3, "shop", "web")
	n, _ := s.NetworkOf(mustAddr("172.31.192.2"))
	l, _ := s.Lease(mustAddr("172.31.192.2"))
	equal(t, "network and owner of an address", [2]string{n.Name, l.Owner.ID}, [2]string{"shop", "web"})
	refused(t, s, ErrPrefixInUse, CreateNetwork{Name: "other", Prefix: mustPrefix("172.31.200.0/24"), SubnetBits: 26, Namespaces: "default"})
	refused(t, s, ErrOutOfSubnet, ReserveAddress{Network: DefaultNetwork, Prefix: mustPrefix("172.31.200.0/22")})
}

func TestJoinGrowsNetworkAroundHostRanges(t *testing.T) {
	t.Parallel()
	s := fullNetwork(t, "172.30.0.0/24")
	ok(t, s, SetNetwork{Name: "shop", AllowFrom: AllowNone}) // raises the level
	join := joinCmd(3)
	join.HostRanges = []netip.Prefix{mustPrefix("172.31.0.0/16")}
	ok(t, s, tokenCmd(3), join)
	equal(t, "subnet", subnetOf(s, "shop", 3), "172.30.224.0/25")

	join = joinCmd(4)
	join.HostRanges = []netip.Prefix{mustPrefix("172.30.224.128/28")}
	ok(t, s, tokenCmd(4), join)
	equal(t, "subnet past a host's range in the added prefix", subnetOf(s, "shop", 4), "172.30.225.0/25")
}

func TestOperatorAddsPrefix(t *testing.T) {
	t.Parallel()
	s := fullNetwork(t, "10.99.0.0/24")
	ok(t, s, SetNetwork{Name: "shop", AllowFrom: AllowNone}, tokenCmd(3), joinCmd(3), upCmd(1, "blog", fixedNetwork()))
	if r := refused(t, s, ErrNoAvailableSubnets, ClaimSubnet{nodeID(3), "shop"}); !strings.Contains(r.Err.Error(), "outside the cluster's range") {
		t.Error(r.Err)
	}
	add := func(network, prefix string) Command { return GrowNetwork{Network: network, Prefix: mustPrefix(prefix)} }
	refused(t, s, ErrInvalid, add("shop", "10.99.0.0/16"))
	refused(t, s, ErrInvalid, add("shop", "10.98.0.0/26"))
	refused(t, s, ErrInvalid, add(DefaultNetwork, "10.98.0.0/16"))
	refused(t, s, ErrInvalid, add("fixed", "10.98.0.0/16"))
	refused(t, s, ErrPrefixInUse, add("shop", "172.16.0.0/24"))
	refused(t, s, ErrNetworkNotFound, add("ghost", "10.98.0.0/24"))
	ok(t, s, add("shop", "10.98.0.0/24"))
	unchanged(t, s, add("shop", "10.98.0.0/24"))
	equal(t, "subnet", subnetOf(s, "shop", 3), "10.98.0.0/25")
	equal(t, "ranges", s.Ranges(), []netip.Prefix{mustPrefix("172.16.0.0/12"), mustPrefix("10.99.0.0/24"), mustPrefix("10.98.0.0/24")})
	for i := range byte(MaxPrefixes - 2) {
		ok(t, s, GrowNetwork{Network: "shop", Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, i, 0, 0}), 24)})
	}
	refused(t, s, ErrInvalid, add("shop", "10.97.0.0/24"))
}

func TestNetworkGrowsIntoWhatIsLeft(t *testing.T) {
	t.Parallel()
	s := New()
	ok(t, s, InitCluster{ClusterID: clusterID, Network: DefaultNetwork, Prefix: mustPrefix("10.0.0.0/22"), SubnetBits: 27, AllowFrom: AllowNone},
		CreateNetwork{Name: "shop", Prefix: mustPrefix("10.0.3.0/24"), SubnetBits: 24, Namespaces: "default"})
	for n := 1; n <= 3; n++ {
		ok(t, s, tokenCmd(n), joinCmd(n))
	}
	equal(t, "prefixes", prefixesOf(s, "shop"), "10.0.3.0/24 10.0.2.0/24")
	if r := refused(t, s, ErrNoAvailableSubnets, ClaimSubnet{nodeID(3), "shop"}); !strings.Contains(r.Err.Error(), "has no free /24") {
		t.Error(r.Err)
	}
}

// TestRecoveryKeepsAddedPrefixes: a network has grown, since the backup, over a network that was removed.
func TestRecoveryKeepsAddedPrefixes(t *testing.T) {
	t.Parallel()
	now := fullNetwork(t, "172.31.255.0/24")
	ok(t, now, AllowNetwork{Grant{From: "shop", To: DefaultNetwork}},
		CreateNetwork{Name: "old", Prefix: mustPrefix("172.31.192.0/24"), SubnetBits: 26, Namespaces: "default", AllowFrom: AllowNone})
	backup := restoredFrom(t, now)
	join := joinCmd(3)
	join.Role = RoleNode
	ok(t, now, RemoveNetwork{Name: "old"}, tokenCmd(3), join)
	run(t, now, 3, "shop", "web")
	stale := backup.Holdings(nodeID(2))
	for name, s := range map[string]*State{
		"older snapshot": merged(t, backup, now), "newer snapshot": merged(t, now, backup), "exact": mergedExactly(t, backup, now),
		"lost disk": merged(t, backup, New()),
	} {
		ok(t, s, followerCmd(3))
		ok(t, s, now.Holdings(nodeID(3)).Reclaim(s)...)
		equal(t, name+": reclaimed by a node that was away", stale.Reclaim(s), []Command(nil))
		equal(t, name+": prefixes", prefixesOf(s, "shop"), "172.31.255.0/24 172.31.192.0/19")
		equal(t, name+": subnet", subnetOf(s, "shop", 3), "172.31.192.0/25")
		equal(t, name+": grants", len(slices.Collect(s.Grants())), 1)
		equal(t, name+": marked as reclaimed", s.Reclaimed("shop"), false)
		ok(t, s, EndReclaim{}, tokenCmd(4), joinCmd(4))
		equal(t, name+": next subnet", subnetOf(s, "shop", 4), "172.31.192.128/25")
	}
}
