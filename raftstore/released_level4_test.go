package raftstore

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

// These container IDs appear in the Raft store fixture written by Stellar version 690196b6.
const (
	level4Web = "81ff0134696c73ed325d5b4fa1014e55c8e7597d7904a26155e50b425d2d86ce"
	level4DB  = "ded0b9893db964bafe44eddf8d331e3c3bbb90c05757997f79b4f869e4019101"
	level4App = "8e0fba3c6506628638b4604d9eeda922f29eef69bcebc02e6a9a0e229cdbab9c"
)

// TestReleasedLevel4 checks that the current code can read a Raft store written by Stellar version 690196b6.
// The expected state comes from that version's own output.
func TestReleasedLevel4(t *testing.T) { simulate(t, testReleasedLevel4) }

func testReleasedLevel4(t *testing.T) {
	r := runReleased(t, "690196b6")
	if got := r.Stats().SnapshotIndex; got != 26 {
		t.Errorf("snapshot index %d, want 26", got)
	}
	want := []string{
		// The snapshot has these records.
		`node a at 192.0.2.1:9640, version 690196b6, level 4`,
		`network default 172.16.0.0/12 in /22, internal false, namespaces "*"`,
		`network proxy 172.31.192.0/18 in /24, internal false, namespaces "default moby"`,
		`network proxy is in Docker`,
		`network shop-default 172.31.188.0/22 in /24, internal false, namespaces "default"`,
		`grant proxy to shop-default, protocol 6, port 80`,
		`record printer: 192.0.2.77`,
		`lease 172.31.188.2 in 172.31.188.0/24 of ` + level4DB,
		`lease 172.31.188.3 in 172.31.188.0/24 of ` + level4Web,
		`service db at 172.31.188.2, port 0, ready true`,
		`service web at 172.31.188.3, port 0, ready true`,
		`project shop: services "db,web", named "web", volumes "db", uses ""`,
		`port 8000 of a, count 3, protocol 6, private false, to web:80 in shop-default`,
		`port 5432 of a, count 1, protocol 6, private true, to db:5432 in shop-default`,
		// The log entries after the snapshot add the following records, and remove the forwarded port 2222.
		`network mesh 172.31.64.0/18 in /24, internal false, namespaces "default moby"`,
		`network mesh is in Docker`,
		`project wiki: services "pages", named "", volumes "", uses ""`,
		`project blog: services "app", named "", volumes "", uses "shop"`,
		// blog-default must get its previous subnet back. A fresh allocation would pick 172.31.184.0/22 instead,
		// because the "wiki" project has freed that range.
		`network blog-default 172.31.180.0/22 in /24, internal false, namespaces "default"`,
		`lease 172.31.180.2 in 172.31.180.0/24 of ` + level4App,
		`lease 172.31.188.4 in 172.31.188.0/24 of ` + level4App,
		`service app at 172.31.180.2, port 0, ready true`,
		`service app at 172.31.188.4, port 0, ready true`,
		`port 34197 of a, count 1, protocol 17, private false, to app:34197 in blog-default`,
		`port 34197 listens at 192.0.2.1`,
	}
	slices.Sort(want)
	r.View(func(st *ipam.State) {
		got := append(listState(st), listLevel4(st)...)
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("state (-want +got):\n%s", diff)
		}
	})
}

// listLevel4 formats the state that feature level 4 introduced: Docker networks, the assignment of compose services to
// nodes, and forwarded ports.
func listLevel4(st *ipam.State) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	c, _ := st.Cluster()
	for _, n := range c.Networks {
		if st.InDocker(n.Name) {
			add("network %s is in Docker", n.Name)
		}
	}
	for p := range st.Placements() {
		add("project %s: services %q, named %q, volumes %q, uses %q", p.Project, p.Services, p.Named, p.Volumes, p.Uses)
	}
	for _, f := range st.PortForwards() {
		add("port %d of %s, count %d, protocol %d, private %t, to %s:%d in %s",
			f.Port, f.Node, f.Count, f.Protocol, f.Private, f.Target, f.TargetPort, f.Network)
		if f.Address.IsValid() {
			add("port %d listens at %s", f.Port, f.Address)
		}
	}
	return lines
}
