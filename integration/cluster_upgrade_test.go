package integration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/faults"
)

// underLoad starts containers on every node, one after the other, until stop is called,
// which returns them with the nodes that they run on.
func underLoad(t *testing.T, nodes []*node) (stop func() map[string]*node) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	var mu sync.Mutex
	started := map[string]*node{}
	for _, n := range nodes {
		tasks.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				id := fmt.Sprintf("load-%s-%d", n.name, i)
				if err := n.containerd.Run(testx.Run{ID: id, Labels: networked()}); err != nil {
					t.Errorf("%s: %v", id, err)
					return
				}
				mu.Lock()
				started[id] = n
				mu.Unlock()
				select {
				case <-ctx.Done():
				case <-time.After(500 * time.Millisecond):
				}
			}
		})
	}
	return func() map[string]*node {
		cancel()
		tasks.Wait()
		return started
	}
}

// firstVersion is the commit whose programs are of level 1 (ipam.Level).
const firstVersion = "2b33d33"

// buildFirst builds the program as it was at firstVersion. Go's cache makes it quick from
// the second time on. false: a shallow clone has no such commit.
func buildFirst(t *testing.T, path string) bool {
	t.Helper()
	if exec.Command("git", "-C", "..", "cat-file", "-e", firstVersion).Run() != nil {
		if out, err := exec.Command("git", "-C", "..", "rev-parse", "--is-shallow-repository").Output(); err != nil || strings.TrimSpace(string(out)) != "true" {
			t.Fatalf("the history lacks commit %s, which this test upgrades from", firstVersion)
		}
		t.Logf("a shallow clone has no commit %s: the upgrade is from today's program", firstVersion)
		return false
	}
	source := t.TempDir()
	archive := fmt.Sprintf("git -C .. archive %s | tar -x -C %s", firstVersion, source)
	if out, err := exec.Command("bash", "-o", "pipefail", "-c", archive).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	build := exec.Command("go", "build", "-trimpath", "-tags", "hashicorpmetrics", "-ldflags", "-X main.version="+firstVersion, "-o", path, "./cmd/stellar")
	build.Dir, build.Env = source, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", firstVersion, err, out)
	}
	return true
}

// wantNewCommand types a command to the upgraded nodes that the old ones do not know.
func wantNewCommand(t *testing.T, upgraded, old []*node) {
	t.Helper()
	for _, n := range upgraded {
		_, err := n.run("cluster", "set", "encrypt=auto")
		for _, o := range old {
			if want := o.name + " (version " + firstVersion + ")"; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("a new command at %s, while %s is old: %v", n.name, o.name, err)
			}
		}
		if len(old) == 0 && err != nil {
			t.Errorf("a new command at %s, when all are upgraded: %v", n.name, err)
		}
	}
}

// TestClusterRollingUpgrade: one node after the other is upgraded from the first version
// while containers are made on all of them. No packet, address or lease is lost. What the
// first version does not know is refused until the last node is upgraded.
func TestClusterRollingUpgrade(t *testing.T) {
	t.Parallel()
	const version = "v9.9.9-next"
	dir := t.TempDir()
	first, next := filepath.Join(dir, "stellar-first"), filepath.Join(dir, "stellar-next")
	if err := buildAgent(next, "-ldflags", "-X main.version="+version); err != nil {
		t.Fatal(err)
	}
	hasFirst := buildFirst(t, first)
	if !hasFirst {
		first = ""
	}
	nodes := startClusterOf(t, 3, nodeOptions{build: first})
	awaitVoters(t, nodes)
	var eps []endpoint
	for _, n := range nodes {
		n.routed(nodes...)
		eps = append(eps, n.start(unique("run-"+n.name)))
	}
	lost := []func() (int, int){
		nodes[0].pinging(eps[0].Container, eps[1].Address),
		nodes[1].pinging(eps[1].Container, eps[2].Address),
		nodes[2].pinging(eps[2].Container, eps[0].Address),
	}
	stop := underLoad(t, nodes)
	for i, n := range nodes {
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Errorf("%s: %v", n.name, err)
		}
		n.build = next
		n.startAgent()
		n.awaitReady()
		if e := n.await(eps[i].Container, "attached"); e.Address != eps[i].Address {
			faults.Safety(t, "after the restart %+v, was %+v", e, eps[i])
		}
		awaitVoters(t, nodes)
		if out := nodes[0].cli("node", "ls", "--linearizable"); strings.Count(out, version) != i+1 {
			t.Errorf("node ls after %s was upgraded:\n%s", n.name, out)
		}
		if hasFirst {
			wantNewCommand(t, nodes[:i+1], nodes[i+1:])
		}
	}
	started := stop()
	for _, f := range lost {
		wantNoLoss(t, "rolling upgrade", f)
	}
	seen := map[string]string{}
	for id, n := range started {
		address := n.replicated(id)
		if other, twice := seen[address]; twice {
			faults.Safety(t, "%s and %s both have %s", id, other, address)
		}
		seen[address] = id
	}
	for i, n := range nodes {
		if e := n.await(eps[i].Container, "attached"); e.Address != eps[i].Address {
			faults.Safety(t, "at the end %+v, was %+v", e, eps[i])
		}
	}
	t.Logf("%d containers were started meanwhile, each has its lease", len(started))
	if len(started) < 5 {
		t.Errorf("%d containers are no load", len(started))
	}
	sameState(t, nodes)
}
