package node

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// lone is a node with a store of its own and nothing else: no port, no kernel.
func lone(t testing.TB) *Node {
	t.Helper()
	cfg := config.DefaultConfig()
	cfg.DataDir, cfg.NodeName = t.TempDir(), "a"
	cfg.Listen = hostport.At(netip.MustParseAddrPort("192.0.2.1:9640"))
	n, err := New(Options{Config: cfg})
	if err != nil {
		t.Fatal(err)
	}
	sc := n.StoreConfig()
	sc.Address = "127.0.0.1:0"
	err = raftstore.Init(t.Context(), sc, ipam.Envelope{Commands: []ipam.Command{
		ipam.InitCluster{
			ClusterID: "0123456789abcdef0123456789abcdef", Network: ipam.DefaultNetwork,
			Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22,
		},
		ipam.RegisterNode{Node: n.id.ID, Name: n.id.Name, Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: n.id.ID, Network: ipam.DefaultNetwork},
	}})
	if err != nil {
		t.Fatal(err)
	}
	return n
}
