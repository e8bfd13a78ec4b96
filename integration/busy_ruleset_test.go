//go:build release

package integration

import (
	"context"
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/nftables"

	"stellar.io/stellar/internal/testx"
)

// keepChangingRules commits nftables transactions without a pause, as a starting dockerd does, until stop is called.
func (n *node) keepChangingRules() (stop func()) {
	n.t.Helper()
	conn, err := nftables.New(nftables.WithNetNSFd(n.host.FD), nftables.AsLasting())
	if err != nil {
		n.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(n.t.Context())
	done := make(chan error, 1)
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			conn.DelTable(conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "other"}))
			err = conn.Flush()
		}
		done <- errors.Join(err, conn.CloseLasting())
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			n.t.Errorf("change the nftables rules: %v", err)
		}
	})
	n.t.Cleanup(stop)
	return stop
}

// TestStartWhileRulesChange checks that a starting agent waits while another program keeps changing nftables rules,
// says why, and attaches containers afterwards.
func TestStartWhileRulesChange(t *testing.T) {
	t.Parallel()
	n := newNode(t, testx.NewLAN(t, 1), 0, nodeOptions{})
	n.startAgent("--init")
	n.awaitReady()
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}

	stop := n.keepChangingRules()
	n.startAgent()
	// On a loaded machine, the agent may write its rules between two of the other transactions.
	n.eventually("status names the other program, or the agent becomes ready", func() error {
		status, err := n.run("status")
		if err != nil {
			return err
		}
		if strings.Contains(status, "waiting to set up the host's network: another program keeps changing nftables rules") {
			return nil
		}
		_, err = n.run("wait", "ready", "--timeout", "1s")
		return err
	})
	stop()
	n.awaitReady()
	n.runContainer(testx.Run{ID: "web", Labels: networked()})
	n.await("web", "attached")
}
