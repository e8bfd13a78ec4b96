package nlx

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestSubscribeOverrun: an overrun causes one resync, and no change after it is lost, although
// the reader has not caught up.
func TestSubscribeOverrun(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	c := dial(t, ns, unix.NETLINK_ROUTE)
	s, err := Subscribe(netns.NsHandle(ns.FD), unix.RTNLGRP_LINK)
	must(t, err)
	defer s.Close()
	must(t, s.socket.SetReceiveBufferSize(16<<10, true))
	for i := range 200 {
		must(t, c.LinkSetAlias(ByIndex(1), fmt.Sprintf("a%d", i)))
	}
	ctx, cancel := context.WithTimeout(t.Context(), wait.Timeout)
	defer cancel()
	resyncs := 0
	err = s.Run(ctx, func(typ uint16, b []byte) {
		if l, err := ParseLink(b); err == nil && typ == unix.RTM_NEWLINK && l.Alias == "after" {
			cancel()
		}
	}, func() {
		resyncs++
		must(t, c.LinkSetAlias(ByIndex(1), "after"))
	})
	if !errors.Is(err, context.Canceled) || resyncs != 1 {
		t.Errorf("%v after %d resyncs; want the change after one", err, resyncs)
	}
}
