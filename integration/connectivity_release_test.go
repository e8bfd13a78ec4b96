//go:build release

package integration

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
)

// TestConnectivityLeavesNothing (real containerd): a test that is interrupted, one
// whose node is killed, one that is never given back: what was made for it goes.
func TestConnectivityLeavesNothing(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	a, b, c := nodes[0], nodes[1], nodes[2]
	awaitVoters(t, nodes)
	before := bareAll(nodes)

	// Each probe takes its time, so that there is one to be in the middle of.
	var removes []func()
	for _, n := range nodes {
		removes = append(removes, n.filter("forward", "icmp type echo-request drop"))
	}
	running := func() (cmd *exec.Cmd) {
		t.Helper()
		cmd = exec.Command(binary, "-a", "unix://"+filepath.Join(a.dir, "run", "stellar.sock"), "connectivity", "test", "--own")
		cmd.Env = append(os.Environ(), raceOptions)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			n.awaitTemporaryEndpoint()
		}
		return cmd
	}
	cmd := running()
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); exitCode(err) != 1 {
		t.Errorf("interrupted: %v", err)
	}
	wantBare(t, "interrupted", nodes, before)

	cmd = running()
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	wantBare(t, "the command is killed", nodes, before)

	cmd = running()
	_ = a.stopAgent(syscall.SIGKILL)
	if err := cmd.Wait(); exitCode(err) != 3 {
		t.Errorf("its agent is killed: %v", err)
	}
	a.startAgent()
	a.awaitReady()
	wantBare(t, "its agent is killed", nodes, before)

	cmd = running()
	_ = c.stopAgent(syscall.SIGKILL)
	if err := cmd.Wait(); exitCode(err) != 5 {
		t.Errorf("another agent is killed: %v", err)
	}
	c.startAgent()
	c.awaitReady()
	wantBare(t, "another agent is killed", nodes, before)
	for _, remove := range removes {
		remove()
	}

	// The node's own deadline.
	begun, limit := time.Now(), 3*time.Second
	err := b.client().LendEndpoints(context.Background(), api.ConnectivityTest{Own: true, Limit: limit}, func(l api.ConnectivityLoan) {
		if now := b.bare(); now.links != before[1].links+2 || now.namespaces < before[1].namespaces+2 || len(l.Node.Endpoints) != 2 {
			t.Errorf("lent: %+v, before %+v, loan %+v", now, before[1], l)
		}
	})
	if took := time.Since(begun); err != nil || took < limit {
		t.Errorf("the loan ended after %s: %v", took, err)
	}
	wantBare(t, "never given back", nodes, before)
}
