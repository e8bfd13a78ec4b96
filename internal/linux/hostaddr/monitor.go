package hostaddr

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Monitor watches the host's addresses until stop is called. The returned function changed reports whether an address
// or its interface's name may have changed since the previous call. It returns true on the first call. If the
// subscription fails, it always returns true, so that the caller falls back to polling.
func Monitor(ctx context.Context) (changed func() bool, stop func()) {
	return monitor(ctx, netns.None())
}

func monitor(ctx context.Context, ns netns.NsHandle) (changed func() bool, stop func()) {
	// Address notifications are enough to detect renames too. When an interface is renamed, the kernel announces its
	// IPv4 addresses again.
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
		_ = sub.Run(ctx, func(uint16, []byte) { notify() }, notify) // After an error, the caller falls back to polling.
		failed.Store(true)
	})
	return func() bool { return notified.Swap(false) || failed.Load() }, func() {
		cancel()
		reader.Wait()
	}
}
