package raftstore

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

// These container IDs appear in the Raft store fixture written by Stellar version 2efd1585.
const (
	connectedWeb  = "2536e3d048ef14de2f95f8fc2a97d9d74e5f410c97e4b14a2a949b4b2e7ccca1"
	connectedDB   = "8d28cd123cc30a808504e229479d2fbeb9c4ccdd8d608172e06a6d51934c0b0d"
	connectedSafe = "ca3718f8de25a94c35b40df40dde5bfcd12d307098c8dbf7c0050a9054b4bda8"
	managedApp    = "259ac5009dbceeb8ca8215169c7902e2704dba10156e24275d3bfd26489ca710"
)

// TestReleased2efd1585 checks that the current code can read a Raft store with connected Docker networks, written by
// Stellar version 2efd1585. The expected state comes from that version's own output.
func TestReleased2efd1585(t *testing.T) { simulate(t, testReleased2efd1585) }

func testReleased2efd1585(t *testing.T) {
	r := runReleased(t, "2efd1585")
	if got := r.Stats().SnapshotIndex; got != 24 {
		t.Errorf("snapshot index %d, want 24", got)
	}
	want := []string{
		// The snapshot has these records.
		`node a at 192.0.2.1:9640, version 2efd1585, level 5`,
		`network default 10.64.0.0/12 in /22, internal false, namespaces "*"`,
		`network default allows private, discovery false`,
		`network shop-default 10.79.252.0/22 in /24, internal false, namespaces "default"`,
		`network shop-default allows none, discovery true`,
		`network staging 10.79.224.0/20 in /26, internal false, namespaces "default moby"`,
		`network staging allows private, discovery false`,
		`grant staging to shop-default, protocol 0, port 0`,
		`record printer: 192.0.2.77`,
		`lease 10.79.252.2 in 10.79.252.0/24 of ` + connectedWeb,
		`lease 10.79.252.3 in 10.79.252.0/24 of ` + connectedDB,
		`service web at 10.79.252.2, port 0, ready true`,
		`service db at 10.79.252.3, port 0, ready true`,
		`project shop: services "db,web", named "", volumes "db", uses ""`,
		`port 8000 of a, count 1, protocol 6, private false, to shop-web-1:80 in shop-default`,
		// The log entries after the snapshot add the following records.
		`network vault 10.79.248.0/22 in /24, internal true, namespaces "default"`,
		`network vault allows none, discovery false`,
		`lease 10.79.248.2 in 10.79.248.0/24 of ` + connectedSafe,
		`network blog-default 10.79.244.0/22 in /24, internal false, namespaces "default"`,
		`network blog-default allows none, discovery false`,
		`lease 10.79.244.2 in 10.79.244.0/24 of ` + managedApp,
		`service app at 10.79.244.2, port 0, ready true`,
		`project blog: services "app", named "", volumes "", uses ""`,
	}
	slices.Sort(want)
	r.View(func(st *ipam.State) {
		got := slices.Concat(listState(st), listLevel4(st), listLevel5(st))
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("state (-want +got):\n%s", diff)
		}
	})
}
