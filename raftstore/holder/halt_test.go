package holder

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// A proposal can reach the leader after an operator has removed the holder's network or node, and before
// the agent retires the holder. The refusal must fence the holder, but must not be logged at error level.
func TestLogLevelOfFencing(t *testing.T) {
	removals := map[string]struct {
		network string
		command ipam.Command
		level   string
	}{
		"network removed":             {"staging", ipam.RemoveNetwork{Name: "staging", Force: true}, "level=INFO"},
		"node removed":                {ipam.DefaultNetwork, ipam.RemoveNode{Node: testNode, Force: true}, "level=WARN"},
		"node removed, named network": {"staging", ipam.RemoveNode{Node: testNode, Force: true}, "level=WARN"},
	}
	// These functions ignore errors, because the test checks Holder.Status afterwards.
	proposals := map[string]func(*node){
		"attach":  func(n *node) { n.Attached(owner("web"), true) },
		"bind":    func(n *node) { _ = n.bindErr("db", "") },
		"reserve": func(n *node) { _ = n.Reserve(n.t.Context(), lastAddr(n.fence.Subnet.Prefix).Prev(), "printer") },
	}
	for removalName, removal := range removals {
		for proposalName, propose := range proposals {
			t.Run(removalName+"/"+proposalName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var log bytes.Buffer
					n := startInNetwork(t, removal.network, slog.New(slog.NewTextHandler(&log, nil)))
					n.mustBind("web", "")
					if err := n.store.must(removal.command)[0].Err; err != nil {
						t.Fatal(err)
					}
					propose(n)
					time.Sleep(10 * time.Second)
					if _, err := n.Status(); !errors.Is(err, ErrFenced) {
						t.Errorf("the status is %v, want ErrFenced", err)
					}
					n.stop()
					if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, removal.level) {
						t.Errorf("want one line with %s, got:\n%s", removal.level, got)
					}
				})
			})
		}
	}
}

// A stopped store affects every network, so even the holder of a named network logs an error.
func TestStoppedStoreIsLoggedAsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		n := startInNetwork(t, "staging", slog.New(slog.NewTextHandler(&log, nil)))
		n.mu.Lock()
		n.halt(raftstore.ErrStopped)
		n.mu.Unlock()
		n.stop()
		if !strings.Contains(log.String(), "level=ERROR") {
			t.Errorf("want a line with level=ERROR, got:\n%s", &log)
		}
	})
}

// startInNetwork runs a holder for the test node's subnet in a network of newTwoNetworkStore.
func startInNetwork(t *testing.T, network string, log *slog.Logger) *node {
	t.Helper()
	n := &node{t: t, store: newTwoNetworkStore(t), dir: tempDir(t), disk: &diskFS{}, done: make(chan error, 1)}
	subnets := slices.Collect(n.store.state.SubnetsOf(testNode))
	cfg := n.config()
	cfg.Subnet = subnets[slices.IndexFunc(subnets, func(s ipam.Subnet) bool { return s.Network == network })]
	cfg.Logger = log
	h, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Adopt(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.Holder, n.cancel = h, cancel
	go func() { n.done <- h.Run(ctx) }()
	t.Cleanup(n.stop)
	return n
}

// newTwoNetworkStore returns a store in which the test node has two subnets: in the default network and in "staging".
func newTwoNetworkStore(t *testing.T) *fakeStore {
	t.Helper()
	f, err := os.Open("../../ipam/testdata/two-networks.bin")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	state, err := ipam.Restore(f)
	if err != nil {
		t.Fatal(err)
	}
	return &fakeStore{t: t, state: state, index: state.Index(), fault: always(none)}
}
