package exits

import (
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/exitroute"
)

// TestReleasedExits checks that the state files that release a5a7b7d8 stored load, on the exit node and on its client.
func TestReleasedExits(t *testing.T) {
	t.Parallel()
	const cluster = "c4868093fa73749368616c589b6bfb2d"
	client := netip.MustParseAddr("10.64.7.255")
	prefixes := func(texts ...string) (all []netip.Prefix) {
		for _, text := range texts {
			all = append(all, netip.MustParsePrefix(text))
		}
		return all
	}
	for dir, want := range map[string]saved{
		"../../../testdata/raft/a5a7b7d8": {
			Position: replica.Position{Cluster: cluster, Generation: 1, Index: 31},
			Plan:     Plan{Clients: []netip.Addr{client}},
		},
		"../../../testdata/raft/a5a7b7d8/b": {
			Position: replica.Position{Cluster: cluster, Generation: 2, Life: 3771756223, Index: 52},
			Plan: Plan{
				Networks: []Network{
					{Name: "shop-default", Exit: "a", Subnets: prefixes("10.79.252.0/24"), Generation: 2},
					{Name: "mail", Exit: "a", Subnets: prefixes("10.79.208.64/26"), Generation: 2},
				},
				Gateway: Gateway{Name: "a", Transit: netip.MustParseAddr("10.64.3.255"), Public: netip.MustParseAddr("192.0.2.1")},
				Transit: client,
				Cluster: prefixes("10.64.0.0/12", "10.79.208.0/20", "10.79.252.0/22", "10.79.224.0/20"),
			},
			Bridges: bridgeOwners{"br-16ee4ddfb1d6": "shop_default", "docker0": "bridge", "stellar0": ""},
			Locks: exitroute.Spec{
				Active:        true,
				Routed:        exitroute.Sources{Bridges: []string{"br-16ee4ddfb1d6"}, Prefixes: prefixes("10.79.252.0/24", "10.79.208.64/26")},
				DirectBridges: []string{"docker0", "stellar0"},
				Local: prefixes("0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12",
					"192.0.2.1/32", "192.168.0.0/16", "224.0.0.0/3", "fc00::/7", "fe80::/10", "ff00::/8"),
				Tunnel:  "wg4481-2",
				Transit: client,
			},
		},
	} {
		file := stateFile{Path: filepath.Join(dir, File)}
		if err := file.Load(); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, file.Content, cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", file.Path, diff)
		}
	}
}
