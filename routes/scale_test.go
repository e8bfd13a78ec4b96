package routes

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx"
)

// crowd is a state with n peers, and a host that has all of them on link.
func crowd(t testing.TB, n int) (*testx.NetNS, Wants) {
	t.Helper()
	host := testx.NewLAN(t, 1).Hosts[0]
	host.Run(t, "ip", "address", "add", "198.18.0.1/15", "dev", "eth0")
	w := Wants{
		Network: netip.MustParsePrefix("10.0.0.0/8"), Subnet: netip.MustParsePrefix("10.0.0.0/20"),
		Device: "stellar0", Node: "node0", Address: netip.MustParseAddr("198.18.0.1"), Complete: true,
	}
	for i := 1; i <= n; i++ {
		w.Peers = append(w.Peers, Peer{
			Node: fmt.Sprintf("node%d", i), Subnet: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i >> 4), byte(i << 4), 0}), 20),
			Address: netip.AddrFrom4([4]byte{198, 18, byte((i + 1) >> 8), byte(i + 1)}),
		})
	}
	return host, w
}

func count(t testing.TB, c *nlx.Conn) (n int) {
	t.Helper()
	rs, err := c.Routes()
	if err != nil {
		t.Fatal(err)
	}
	return len(filter(rs, true))
}

func conn(t testing.TB, host *testx.NetNS) *nlx.Conn {
	t.Helper()
	c, err := nlx.Dial(netns.NsHandle(host.FD), unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// TestFromNothing: a manager that starts installs the routes of a thousand peers.
func TestFromNothing(t *testing.T) {
	t.Parallel()
	host, w := crowd(t, 1023)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	m := New(Config{Namespace: host.FD, Wants: fixed(w), OnRound: func(_ time.Duration, _ int, err error) {
		if err != nil {
			t.Error(err)
		}
		stop()
	}})
	if err := m.Run(ctx); err != nil {
		t.Fatal(err)
	}
	if n := count(t, conn(t, host)); n != len(w.Peers)+1 || len(m.Drift()) > 0 {
		t.Errorf("%d routes for %d peers, %d drifted", n, len(w.Peers), len(m.Drift()))
	}
}

// TestFlushOfMany: somebody removes a thousand routes, three times.
func TestFlushOfMany(t *testing.T) {
	t.Parallel()
	host, w := crowd(t, 1000)
	m := start(t, host, fixed(w))
	c := conn(t, host)
	all := func() bool { return count(t, c) == 1001 }
	eventually(t, "routes are there", all)
	// Not `ip route flush`: it repeats until no route is left, so it may delete some twice.
	batch, commands := filepath.Join(t.TempDir(), "batch"), fmt.Appendf(nil, "route del unreachable %s proto 147\n", w.Network)
	for _, p := range w.Peers {
		commands = fmt.Appendf(commands, "route del %s\n", p.Subnet)
	}
	if err := os.WriteFile(batch, commands, 0o600); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		host.Run(t, "ip", "-batch", batch)
		eventually(t, "routes are back", all)
		eventually(t, "repairs are told", func() bool { return m.repairs() == (i+1)*1001 })
	}
	host.Run(t, "ip", "link", "set", "eth0", "down")
	eventually(t, "routes are gone with the link", func() bool { return count(t, c) == 1 })
	host.Run(t, "ip", "link", "set", "eth0", "up")
	eventually(t, "routes are back with the link", all)
}

// TestSteadyStateWritesNothing counts the kernel's notifications of routes while
// a manager starts, is kicked, audits, is asked, and starts again.
func TestSteadyStateWritesNothing(t *testing.T) {
	t.Parallel()
	host, w := crowd(t, 200)
	sub, err := nlx.Subscribe(netns.NsHandle(host.FD), unix.RTNLGRP_IPV4_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	defer sub.Close()
	ctx, stop := context.WithCancel(t.Context())
	var changes atomic.Int64
	var last atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = sub.Run(ctx, func(typ uint16, b []byte) {
			const rtmType = 7 // offset in struct rtmsg
			switch {
			case typ == unix.RTM_NEWROUTE && b[rtmType] == unix.RTN_BLACKHOLE:
				last.Store(true)
			case typ == unix.RTM_NEWROUTE || typ == unix.RTM_DELROUTE:
				changes.Add(1)
			}
		}, func() { t.Error("notifications were lost") })
	}()
	defer func() { stop(); <-done }()
	first := start(t, host, fixed(w))
	eventually(t, "routes are told of", func() bool { return changes.Load() == 201 })
	for _, m := range []*managed{first, start(t, host, fixed(w))} {
		for range 50 {
			m.Changed()
			time.Sleep(time.Millisecond)
		}
		for range 5 {
			if done, err := m.Sync(t.Context(), false); err != nil || len(done) > 0 {
				t.Errorf("%v, %v", done, err)
			}
		}
	}
	var audits atomic.Int64
	startAuditing(t, host, func() Wants { audits.Add(1); return w }, 10*time.Millisecond)
	eventually(t, "audits", func() bool { return audits.Load() > 5 })
	// Notifications keep their order: this one is the last.
	host.Run(t, "ip", "route", "add", "blackhole", "203.0.113.0/24")
	eventually(t, "the last notification", last.Load)
	if n := changes.Load(); n != 201 {
		t.Errorf("%d changes of routes, 201 are needed", n)
	}
}

// TestContainersDoNotWakeUs: links and routes of single containers come and go
// without a round.
func TestContainersDoNotWakeUs(t *testing.T) {
	t.Parallel()
	host, w := crowd(t, 1)
	var rounds atomic.Int64
	m := start(t, host, func() Wants { rounds.Add(1); return w })
	eventually(t, "route is there", func() bool { return len(m.Status()) == 3 && len(m.Drift()) == 0 })
	time.Sleep(2 * settleMin) // what the test bed itself has stirred up
	m.syncNow(t)
	before := rounds.Load()
	for range 5 {
		host.Run(t, "ip", "link", "add", "veth7", "type", "veth", "peer", "name", "veth8")
		host.Run(t, "ip", "link", "set", "veth7", "up")
		host.Run(t, "ip", "link", "set", "veth8", "up")
		host.Run(t, "ip", "route", "add", "10.0.0.7/32", "dev", "veth7", "proto", "147")
		host.Run(t, "ip", "link", "del", "veth7")
	}
	time.Sleep(4 * settleMin)
	if n := rounds.Load() - before; n != 0 {
		t.Errorf("%d rounds", n)
	}
}
