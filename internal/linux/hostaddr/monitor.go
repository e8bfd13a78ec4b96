package hostaddr

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Monitor subscribes to the host's addresses. changed reports whether one, or the name of its
// interface, may have changed since its last call. It is true at first, and always once the
// subscription has failed, so that the caller polls. The caller calls stop.
func Monitor(ctx context.Context) (changed func() bool, stop func()) {
	return monitor(ctx, netns.None())
}

func monitor(ctx context.Context, ns netns.NsHandle) (changed func() bool, stop func()) {
	// The kernel announces the IPv4 addresses of an interface again when it is renamed.
	sub, err := nlx.Subscribe(ns, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
	if err != nil {
		return func() bool { return true }, func() {}
	}
	var notified, failed atomic.Bool
	notify := func() { notified.Store(true) }
	notify()
	ctx, cancel := context.WithCancel(ctx)
	var reader sync.WaitGroup
	reader.Go(func() {
		defer sub.Close()
		_ = sub.Run(ctx, func(uint16, []byte) { notify() }, notify) // polling replaces it
		failed.Store(true)
	})
	return func() bool { return notified.Swap(false) || failed.Load() }, func() {
		cancel()
		reader.Wait()
	}
}
