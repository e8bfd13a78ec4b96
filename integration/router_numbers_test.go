//go:build release

package integration

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

const manySubnets = 1024

// joinAcrossRouter makes a cluster of two nodes with a router between them. It returns how long
// after b's join its subnet answered.
func joinAcrossRouter(t testing.TB) (a, b, gw *node, took time.Duration) {
	t.Helper()
	s := testx.NewSwitches(t, 2)
	a = newRoutedNode(t, s, 0, "[routes]\nrouter = \"192.168.1.2\"")
	b = newRoutedNode(t, s, 1, "[routes]\nrouter = \"192.168.2.2\"")
	a.startAgent("--init")
	a.awaitReady()
	gw = newRouter(t, s.Router)
	gw.startAgent()
	gw.join(a, a.token())
	b.startAgent()
	token := a.token()
	if out, err := b.tryJoin(a, token); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	joined := time.Now()
	a.eventually("the new node's subnet answers", func() error {
		_, err := a.host.Output("ping", "-c1", "-W1", "172.16.4.1")
		return err
	})
	return a, b, gw, time.Since(joined)
}

// routerComplete gives the cluster 1,024 subnets, and measures how long a router without routes
// takes from its start. A node still has one route.
func routerComplete(t testing.TB, a, gw *node) time.Duration {
	t.Helper()
	for _, n := range []*node{gw, a} {
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	addMembers(t, filepath.Join(a.dir, "data"), manySubnets-2)
	gw.host.Run(t, "ip", "address", "add", "198.18.0.1/15", "dev", "eth1")
	gw.host.Run(t, binary, "agent", "cleanup", "--yes", "--data-dir", filepath.Join(gw.dir, "data"), "--run-dir", filepath.Join(gw.dir, "run"))
	a.startAgent()
	a.awaitReady()
	count := func(host *testx.NetNS) int { return len(networkRoutes(t, host)) }
	if err := os.Truncate(gw.log, 0); err != nil {
		t.Fatal(err)
	}
	if n := count(gw.host); n != 0 {
		t.Fatalf("the router has %d routes before it starts", n)
	}
	gw.startAgent()
	gw.eventually("the router is complete", func() error {
		if n := count(gw.host); n != manySubnets {
			return fmt.Errorf("%d routes", n)
		}
		return nil
	})
	if n := count(a.host); n != 1 {
		t.Errorf("a node has %d routes to the others", n)
	}
	if err := gw.stopAgent(syscall.SIGTERM); err != nil { // its log is complete then
		t.Fatal(err)
	}
	return sinceUp(t, gw)
}

// sinceUp is the time from the router's start to the last route that it added, by its own log.
func sinceUp(t testing.TB, n *node) time.Duration {
	t.Helper()
	data, err := os.ReadFile(n.log)
	if err != nil {
		t.Fatal(err)
	}
	at := func(what string) (last time.Time) {
		for _, m := range regexp.MustCompile(`time=(\S+) \S+ msg="`+what).FindAllStringSubmatch(string(data), -1) {
			if last, err = time.Parse(time.RFC3339Nano, m[1]); err != nil {
				t.Fatal(err)
			}
		}
		return last
	}
	up, done := at("router is up"), at("routes added")
	if up.IsZero() || done.Before(up) {
		t.Fatalf("the router's log does not tell when it was complete:\n%s", data)
	}
	return done.Sub(up)
}

// addMembers puts members with subnets into the store of a stopped agent that is the only voter.
// All name a router, and are on the first switch.
func addMembers(t testing.TB, dir string, n int) {
	t.Helper()
	var self struct{ ID ipam.NodeID }
	if err := atomicfile.ReadJSON(filepath.Join(dir, "node.json"), &self); err != nil {
		t.Fatal(err)
	}
	cfg := raftstore.DefaultConfig()
	cfg.Dir, cfg.NodeID = filepath.Join(dir, "raft"), self.ID
	store, err := raftstore.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- store.Run(ctx) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	for end := time.Now().Add(quiet); store.Stats().State != "leader"; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the store does not lead alone: %+v", store.Stats())
		}
	}
	var batch []ipam.Command
	for i := range n {
		id := ipam.NodeID(fmt.Sprintf("%032x", i+1))
		batch = append(batch,
			ipam.RegisterNode{Node: id, Name: fmt.Sprint("many", i), MachineID: string(id), Address: fmt.Sprintf("198.18.%d.%d:9640", (i+2)>>8, (i+2)&255), Version: ipam.VersionOf("many"), Mode: ipam.ModeBridge, Role: ipam.RoleNode},
			ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork}, ipam.Set{Key: ipam.SettingRouter + string(id), Value: "198.18.0.1"})
		if len(batch) < 150 && i < n-1 {
			continue
		}
		results, err := store.Propose(ctx, ipam.Envelope{Commands: batch})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range results {
			if r.Err != nil {
				t.Fatal(strings.TrimSpace(r.Err.Error()))
			}
		}
		batch = nil
	}
}
