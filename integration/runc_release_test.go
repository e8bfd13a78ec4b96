//go:build release

package integration

import (
	"fmt"
	"sync"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestRuncWrapperAgentDies: the agent is killed while containers ask for and wait
// for their networks. They start all the same, and get them afterwards.
func TestRuncWrapperAgentDies(t *testing.T) {
	t.Parallel()
	runtime := runcWrapper(t)
	n := startNode(t, nodeOptions{})
	const containers = 15
	var wg sync.WaitGroup
	for i := range containers {
		wg.Go(func() {
			id := fmt.Sprintf("c%d", i)
			if err := n.containerd.Run(testx.Run{ID: id, Labels: networked(), Flags: []string{"--runc-binary", runtime}}); err != nil {
				t.Errorf("%s: %v", id, err)
			}
		})
	}
	n.eventually("some have their network", func() error {
		es, err := n.list()
		if err == nil && len(es) < 3 {
			err = fmt.Errorf("%d endpoints", len(es))
		}
		return err
	})
	if err := n.stopAgent(syscall.SIGKILL); err == nil {
		t.Error("the agent was not killed")
	}
	wg.Wait()
	n.startAgent()
	for i := range containers {
		n.await(fmt.Sprintf("c%d", i), "attached")
	}
}
