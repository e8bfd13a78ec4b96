package membership

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/ipam"
)

// TestRouterWatch: who waits hears of what moves routes, and of nothing else.
func TestRouterWatch(t *testing.T) {
	t.Parallel()
	var w routerWatch
	heard := func(c <-chan struct{}) bool {
		select {
		case <-c:
			return true
		default:
			return false
		}
	}
	next := w.next()
	w.applied([]ipam.Delta{ipam.LeasePut{}, ipam.TimePut{}})
	if heard(next) {
		t.Error("a lease wakes routers")
	}
	for _, deltas := range [][]ipam.Delta{{ipam.LeasePut{}, ipam.SubnetPut{}}, {ipam.NodePut{}}, nil} {
		next := w.next()
		if w.applied(deltas); !heard(next) {
			t.Errorf("%T wakes nobody", deltas)
		}
	}
	w.count("a", 1)
	w.count("a", 1)
	w.count("a", -1)
	if got := w.stats(); len(got) != 1 || got[0].Node != "a" {
		t.Errorf("told are %v", got)
	}
	if w.count("a", -1); len(w.stats()) != 0 {
		t.Errorf("told are %v still", w.stats())
	}
}

// TestLoadRouter: the data directory says what a machine is, and a node never becomes a router.
func TestLoadRouter(t *testing.T) {
	t.Parallel()
	self := func(role string) *Self {
		return &Self{opts: Options{Config: config.Config{DataDir: t.TempDir(), Role: role}}}
	}
	if joined, err := self("").loadRouter(true); joined || err != nil {
		t.Errorf("a node: %t, %v", joined, err)
	}
	if _, err := self(config.RoleRouter).loadRouter(true); err == nil || !strings.Contains(err.Error(), "cluster leave") {
		t.Errorf("a node that is to be a router: %v", err)
	}
	n := self(config.RoleRouter)
	if joined, err := n.loadRouter(false); joined || err != nil || !n.IsRouter() {
		t.Errorf("a router before it has joined: %t, %v", joined, err)
	}
	n = self("")
	if err := atomicfile.WriteJSON(n.routerPath(), peerapi.Subnets{Network: netip.MustParsePrefix("172.16.0.0/12")}); err != nil {
		t.Fatal(err)
	}
	if joined, err := n.loadRouter(false); !joined || err != nil || !n.IsRouter() {
		t.Errorf("a router that is started without --router: %t, %v", joined, err)
	}
	if err := os.WriteFile(filepath.Join(n.opts.Config.DataDir, routerFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := n.loadRouter(false); err == nil || !strings.Contains(err.Error(), "join again") {
		t.Errorf("a damaged file: %v", err)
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
