//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
)

// TestCNITool: a client without containerd, with a namespace that it has made.
func TestCNITool(t *testing.T) {
	t.Parallel()
	for mode, want := range map[string][]string{
		config.ModeBridge: {`"address": "172.16.0.2/22"`},
		config.ModeRouted: {`"address": "172.16.0.1/32"`, `"gateway": "` + routedGateway + `"`, `"gw": "` + routedGateway + `"`},
	} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			testCNITool(t, startNode(t, nodeOptions{mode: mode}), append(want, `"0.0.0.0/0"`))
		})
	}
}

// testCNITool expects the texts of want in the result of ADD.
func testCNITool(t *testing.T, n *node, want []string) {
	b := installCNI(n)
	must := func(args ...string) string {
		t.Helper()
		out, err := b.cnitool(args...)
		if err != nil {
			t.Fatalf("%v\n%s", err, n.tail())
		}
		return out
	}
	pod := testx.NewNetNS(t)
	must("status", "stellar", pod.Path)
	result := must("add", "stellar", pod.Path)
	for _, text := range want {
		if !strings.Contains(result, text) {
			t.Errorf("ADD lacks %s: %s", text, result)
		}
	}
	pod.Run(t, "ping", "-c", "1", "-w", pingWait, "192.0.2.254")
	must("check", "stellar", pod.Path)
	// Killed between ADD and anything else: the agent knows what it gave.
	_ = n.stopAgent(syscall.SIGKILL) // The error is the signal.
	n.startAgent()
	must("check", "stellar", pod.Path)
	pod.Run(t, "ping", "-c", "1", "-w", pingWait, "192.0.2.254")
	pod.Run(t, "ip", "link", "set", "eth0", "down")
	must("del", "stellar", pod.Path)
	if out, err := pod.Output("ip", "link", "show", "eth0"); err == nil {
		t.Errorf("after DEL: %s", out)
	}
	must("del", "stellar", pod.Path)
	// A DEL without an agent succeeds, and the next agent carries it out.
	must("add", "stellar", pod.Path)
	_ = n.stopAgent(syscall.SIGKILL) // The error is the signal.
	must("del", "stellar", pod.Path)
	n.startAgent()
	n.eventually("the interface and the address are gone", func() error {
		if out, err := pod.Output("ip", "link", "show", "eth0"); err == nil {
			return errors.New(out)
		}
		if left, err := n.list(); len(left) > 0 || err != nil {
			return errors.Join(err, fmt.Errorf("endpoints: %+v", left))
		}
		return nil
	})
}
