//go:build release

package integration

import (
	"syscall"
	"testing"
)

// TestForwardPolicyDrop is Docker's: FORWARD drops, and bridged packets pass it.
func TestForwardPolicyDrop(t *testing.T) {
	t.Parallel()
	for _, iptables := range []string{"iptables-nft", "iptables-legacy"} {
		t.Run(iptables, func(t *testing.T) {
			n := startNode(t, nodeOptions{})
			_, b := n.start("a"), n.start("b")
			n.host.Run(t, "sysctl", "-qw", "net.bridge.bridge-nf-call-iptables=1")
			n.host.Run(t, iptables, "-P", "FORWARD", "DROP")
			for _, addr := range []string{b.Address, "192.0.2.254"} {
				n.eventually("a reaches "+addr, func() error {
					_, err := n.exec("a", "ping", "-c", "1", "-W", "1", addr)
					return err
				})
			}
			if err := n.stopAgent(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			n.reaches("a", b.Address)
		})
	}
}
