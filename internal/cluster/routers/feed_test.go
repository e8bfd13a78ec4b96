package routers

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
)

// TestFeed: who waits hears of what moves routes, and of nothing else.
func TestFeed(t *testing.T) {
	t.Parallel()
	var w Feed
	heard := func(c <-chan struct{}) bool {
		select {
		case <-c:
			return true
		default:
			return false
		}
	}
	next := w.next()
	w.Applied([]ipam.Delta{ipam.LeasePut{}, ipam.TimePut{}})
	if heard(next) {
		t.Error("a lease wakes routers")
	}
	for _, deltas := range [][]ipam.Delta{{ipam.LeasePut{}, ipam.SubnetPut{}}, {ipam.NodePut{}}, nil} {
		next := w.next()
		w.Applied(deltas)
		if !heard(next) {
			t.Errorf("%T wakes nobody", deltas)
		}
	}
	w.count("a", 1)
	w.count("a", 1)
	w.count("a", -1)
	if got := w.Routers(); len(got) != 1 || got[0].Node != "a" {
		t.Errorf("told are %v", got)
	}
	w.count("a", -1)
	if len(w.Routers()) != 0 {
		t.Errorf("told are %v still", w.Routers())
	}
}

// TestRouterHearsOfAllNetworks: a network outside the cluster's range is routed, too.
func TestRouterHearsOfAllNetworks(t *testing.T) {
	t.Parallel()
	s, id, big := ipam.New(), ipam.NodeID(strings.Repeat("a", 32)), netip.MustParsePrefix("10.99.0.0/16")
	data, err := ipam.Envelope{Commands: []ipam.Command{
		ipam.InitCluster{ClusterID: strings.Repeat("c", 32), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: id, Name: "a", MachineID: "a", Address: "192.0.2.1:9640", Version: ipam.VersionOf("v1"), Mode: ipam.ModeBridge, Role: ipam.RoleServer},
		ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork},
		ipam.CreateNetwork{Name: "big", Prefix: big, SubnetBits: 26, Namespaces: "default"},
	}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Apply(1, data); err != nil {
		t.Fatal(err)
	}
	got := subnetsOf(s)
	if len(got.Others) != 1 || got.Others[0] != big || len(got.Subnets) != 2 || !big.Overlaps(got.Subnets[0].Subnet) {
		t.Errorf("got %+v, want %s and its subnet", got, big)
	}
}
