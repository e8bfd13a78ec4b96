package linkproof

import (
	"context"
	"encoding/hex"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// between runs both sides at once, until each has heard enough or the timeout ends.
func between(t *testing.T, lan *testx.LAN, timeout time.Duration) (heardA, heardB int) {
	t.Helper()
	side := func(i int) (index int, mac net.HardwareAddr) {
		err := lan.Hosts[i].Do(func() error {
			l, err := net.InterfaceByName("eth0")
			if err == nil {
				index, mac = l.Index, l.HardwareAddr
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return index, mac
	}
	ia, ma := side(0)
	ib, mb := side(1)
	a, b := netip.MustParseAddr("172.16.0.1"), netip.MustParseAddr("172.16.4.0")
	sides := []Exchange{
		{Interface: ia, MAC: mb, From: a, To: b, Nonce: Nonce{7}},
		{Interface: ib, MAC: ma, From: b, To: a, Nonce: Nonce{7}},
	}
	run := func(ctx context.Context, i int, enough bool) (heard int) {
		err := lan.Hosts[i].Do(func() (err error) {
			heard, err = sides[i].Run(ctx, enough)
			return err
		})
		if err != nil {
			t.Error(err)
		}
		return heard
	}
	// A side that has heard enough stops sending, so each listens in turn.
	listen := func(i int) int {
		var sender sync.WaitGroup
		defer sender.Wait()
		ctx, stop := context.WithTimeout(t.Context(), timeout)
		defer stop()
		sender.Go(func() { run(ctx, 1-i, false) })
		return run(ctx, i, true)
	}
	return listen(0), listen(1)
}

// TestExchange: a switch that passes everything is told from one that drops the packets of
// containers, behind strict source filters and closed firewalls on both hosts.
func TestExchange(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	for _, h := range lan.Hosts {
		h.Run(t, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.eth0.rp_filter=1")
		h.Run(t, "nft", "add table ip closed; add chain ip closed in { type filter hook prerouting priority -300; policy drop; }")
	}
	if a, b := between(t, lan, wait.Timeout); a < Frames || b < Frames {
		t.Errorf("over a plain switch %d and %d of %d arrived", a, b, Frames)
	}
	lan.Outside.Run(t, "nft", strings.Join([]string{
		"add table bridge provider", "add chain bridge provider f { type filter hook forward priority 0; }",
		"add rule bridge provider f ip saddr != 192.0.2.0/24 drop",
	}, "; "))
	if a, b := between(t, lan, 500*time.Millisecond); a+b > 0 {
		t.Errorf("%d and %d arrived, though the switch drops the packets of containers", a, b)
	}
}

// TestPacket pins the wire format, which nodes of other versions must recognise.
func TestPacket(t *testing.T) {
	t.Parallel()
	a, b := netip.MustParseAddr("172.16.0.1"), netip.MustParseAddr("172.16.4.0")
	sender := Exchange{From: a, To: b, Nonce: Nonce{7}}
	packet, err := sender.packet()
	const want = "4500002c0000000040011eb0ac100001ac100400" + "0000f8ff00000000" + "07000000000000000000000000000000"
	if got := hex.EncodeToString(packet); err != nil || got != want {
		t.Fatalf("got %s, %v; want %s", got, err, want)
	}
	receiver := Exchange{From: b, To: a, Nonce: Nonce{7}}
	if !receiver.fromPeer(packet) || !receiver.fromPeer(append(packet, 0, 0)) {
		t.Error("the packet is not recognised, with or without Ethernet padding")
	}
	if sender.fromPeer(packet) || (Exchange{From: b, To: a, Nonce: Nonce{8}}).fromPeer(packet) {
		t.Error("a packet with the wrong direction or nonce is recognised")
	}
	for n := range packet {
		if receiver.fromPeer(packet[:n]) {
			t.Errorf("a packet truncated to %d bytes is recognised", n)
		}
	}
}
