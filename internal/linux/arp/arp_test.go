package arp

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx"
)

// TestWhoHas: who answers on a link is heard, and the asker's own address is asked for
// as one that nobody has.
func TestWhoHas(t *testing.T) {
	lan := testx.NewLAN(t, 3)
	lan.Outside.Run(t, "ip", "address", "add", "192.0.2.2/32", "dev", "lan") // as host 2 has, too
	lan.Hosts[2].Run(t, "ip", "link", "set", "eth0", "down")
	own := netip.MustParseAddr("192.0.2.1")
	targets := []netip.Addr{own, netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.254")}
	var found map[netip.Addr][]string
	if err := lan.Hosts[0].Do(func() error {
		c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
		if err != nil {
			return err
		}
		defer c.Close()
		l, err := c.LinkByName("eth0")
		if err != nil {
			return err
		}
		found, err = Query{Index: l.Index, Targets: targets, From: own, Waits: []time.Duration{2 * time.Second, 300 * time.Millisecond}}.WhoHas(t.Context())
		if err != nil {
			return err
		}
		// Without Linger, this query would outlast the test.
		lingering := Query{Index: l.Index, Targets: targets[:2], From: own, Waits: []time.Duration{time.Hour}, Linger: time.Second}
		both, err := lingering.WhoHas(t.Context())
		if len(both[targets[1]]) != 2 {
			t.Errorf("with Linger, %s is answered by %v, want two machines", targets[1], both[targets[1]])
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	for i, want := range []int{0, 2, 0, 1} {
		if len(found[targets[i]]) != want {
			t.Errorf("%s is answered by %v, want %d", targets[i], found[targets[i]], want)
		}
	}
	if neighbours := lan.Hosts[1].Run(t, "ip", "neigh"); strings.Contains(neighbours, "0.0.0.0") {
		t.Errorf("the question for the own address was learned: %s", neighbours)
	}
}
