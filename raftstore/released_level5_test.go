package raftstore

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

// These container IDs appear in the Raft store fixture written by Stellar version d321ce5a.
const (
	level5Web = "35e02ae37a5d7d601f652e2161be341c7bc3888e3442ef6537707cd368e4b301"
	level5App = "e0f270c8ae711b657d56f34a5bac4f408c3816892d4359f1f69bee5c37861155"
)

// TestReleasedLevel5 checks that the current code can read a Raft store written by Stellar version d321ce5a.
// The expected state comes from that version's own output.
func TestReleasedLevel5(t *testing.T) { simulate(t, testReleasedLevel5) }

func testReleasedLevel5(t *testing.T) {
	r := runReleased(t, "d321ce5a")
	if got := r.Stats().SnapshotIndex; got != 21 {
		t.Errorf("snapshot index %d, want 21", got)
	}
	want := []string{
		// The snapshot has these records.
		`node a at 192.0.2.1:9640, version d321ce5a, level 5`,
		`network default 172.16.0.0/12 in /22, internal false, namespaces "*"`,
		`network default allows private, discovery false`,
		`network proxy 172.31.192.0/18 in /24, internal false, namespaces "default moby"`,
		`network proxy allows none, discovery true`,
		`network proxy is in Docker`,
		`network staging 172.31.176.0/20 in /26, internal false, namespaces "default moby"`,
		`network shop-default 172.31.172.0/22 in /24, internal false, namespaces "default"`,
		`grant proxy to shop-default, protocol 0, port 0`,
		`record printer: 192.0.2.77`,
		`lease 172.31.172.2 in 172.31.172.0/24 of ` + level5Web,
		`service web at 172.31.172.2, port 0, ready true`,
		`project shop: services "web", named "", volumes "", uses ""`,
		`port 8000 of a, count 1, protocol 6, private false, to web:80 in shop-default`,
		// The log entries after the snapshot switch discovery for these two networks.
		`network staging allows private, discovery false`,
		`network shop-default allows none, discovery true`,
		// They also add the following records.
		`network metrics 172.31.144.0/20 in /26, internal false, namespaces "default moby"`,
		`network metrics allows private, discovery true`,
		`network blog-default 172.31.168.0/22 in /24, internal false, namespaces "default"`,
		`network blog-default allows none, discovery false`,
		`lease 172.31.168.2 in 172.31.168.0/24 of ` + level5App,
		`service app at 172.31.168.2, port 0, ready true`,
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

// listLevel5 formats the state that the fields of feature level 5 change: each network's allowed sources and discovery.
func listLevel5(st *ipam.State) (lines []string) {
	c, _ := st.Cluster()
	for _, n := range c.Networks {
		lines = append(lines, fmt.Sprintf("network %s allows %s, discovery %t", n.Name, st.AllowFrom(n.Name), st.Discovery(n.Name)))
	}
	return lines
}
