package netsetup

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestNewLinkAndUplinks checks which netlink notifications make the watcher reread all links of the host. A new
// container veth must not trigger the reread, but a change to a possible uplink must.
func TestNewLinkAndUplinks(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.Uplinks = []string{"named"} }).ensure()
	sub, err := nlx.Subscribe(b.n.hostNS(), unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_NETCONF)
	if err != nil {
		t.Fatal(err)
	}
	defer sub.Close()
	w, marked := &watcher{n: b.n, wake: make(chan struct{}, 1)}, make(chan string, 100)
	classify := func(typ uint16, body []byte) {
		w.classify(typ, body)
		if typ != unix.RTM_NEWLINK {
			return
		}
		if l, err := nlx.ParseLink(body); err == nil && l.Index == loIndex {
			marked <- l.Alias
		}
	}
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	// If Run fails early, the test times out below while waiting for a notification.
	reader.Go(func() { _ = sub.Run(ctx, classify, func() {}) })
	for _, tc := range []struct {
		command string
		want    bool
	}{
		{"ip link add veth1 type veth peer name veth2", false},
		{"ip link set veth1 name named", true},
		{"ip link add br1 type bridge", true},
		{"sysctl net.ipv4.conf.lo.forwarding=1", true},
		{"sysctl net.ipv4.conf.all.forwarding=1", true},
	} {
		words := strings.Fields(tc.command)
		b.host.Run(t, words[0], words[1:]...)
		// Use an alias change as a marker: once its notification arrives, the command's notifications have been
		// processed.
		b.host.Run(t, "ip", "link", "set", "lo", "alias", tc.command)
		for alias := ""; alias != tc.command; {
			select {
			case alias = <-marked:
			case <-time.After(wait.Timeout):
				t.Fatalf("%s: no notification", tc.command)
			}
		}
		if got := w.take().uplinks; got != tc.want {
			t.Errorf("%s: the uplinks are suspect: %t, want %t", tc.command, got, tc.want)
		}
	}
}
