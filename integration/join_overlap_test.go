//go:build release

package integration

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestJoinWithOverlap: a host whose bridge overlaps a named network joins, keeps the bridge's
// addresses, and gets the network when the bridge is gone.
func TestJoinWithOverlap(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{})
	a.startAgent("--init")
	a.awaitReady()
	a.cli("network", "create", "front")
	front := map[string]string{"stellar.io/network": "front"}
	a.runContainer(testx.Run{ID: "member", Labels: front})
	member, plain := a.await("member", "attached"), a.start("plain")
	pool := netip.PrefixFrom(netip.MustParseAddr(member.Address), 16).Masked()
	addBridge := func() {
		b.host.Run(t, "sh", "-ec", fmt.Sprintf("ip link add br-0123456789ab type bridge; ip address add %s/16 dev br-0123456789ab; ip link set br-0123456789ab up", pool.Addr().Next()))
	}
	keepsBridge := func() {
		t.Helper()
		if route := b.host.Run(t, "ip", "route", "get", member.Address); !strings.Contains(route, "br-0123456789ab") {
			t.Errorf("the host has lost an address of its bridge: %s", route)
		}
	}
	addBridge()
	b.startAgent()
	b.join(a, a.token())
	b.start("guest")
	b.reaches("guest", plain.Address)
	keepsBridge()
	b.runContainer(testx.Run{ID: "late", Labels: front})
	b.eventually("the reason names the bridge", func() error {
		if list, err := b.list(); !strings.Contains(list["default/late"].Reason, "br-0123456789ab") {
			return errors.Join(err, fmt.Errorf("%+v", list["default/late"]))
		}
		return nil
	})
	if out := b.checkOutput(); !strings.Contains(out, "network-overlap") || strings.Contains(out, "range-overlap") || strings.Contains(out, "network-failed") {
		t.Errorf("check:\n%s", out)
	}

	// At boot the agent starts before Docker has restored its bridges.
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.host.Run(t, "ip", "link", "del", "br-0123456789ab")
	b.startAgent()
	b.awaitReady()
	addBridge()
	b.cli("network", "create", "second") // so that the node looks at its host
	keepsBridge()

	b.host.Run(t, "ip", "link", "del", "br-0123456789ab")
	b.cli("network", "rm", "second", "--yes")
	b.await("late", "attached")
	b.eventually("late reaches member", func() error { _, err := b.exec("late", "ping", "-c1", "-W1", member.Address); return err })
}
