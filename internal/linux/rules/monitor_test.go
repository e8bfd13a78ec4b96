package rules

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/wait"
)

func (b *bed) monitor(t *testing.T) *Monitor {
	t.Helper()
	m, err := b.keeper.Monitor()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.conn.Close() }) // Run may have closed it
	return m
}

// TestMonitorFilter: a transaction is one message, whatever it changes.
func TestMonitorFilter(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	m := b.monitor(t)
	b.host.Run(t, "nft", "add table ip other; add chain ip other c; add rule ip other c accept")
	b.host.Run(t, "nft", "flush ruleset")
	for range 2 {
		got, err := m.conn.Receive()
		if err != nil || len(got) != 1 || got[0].Header.Type != netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWGEN) {
			t.Fatalf("received %+v, %v; want one NFT_MSG_NEWGEN", got, err)
		}
	}
}

// TestMonitorOverrun: Run survives ENOBUFS, reports after the transactions that the kernel has
// dropped, and reports later ones.
func TestMonitorOverrun(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	if err := b.section.Sync(sample(false), elements()); err != nil {
		t.Fatal(err)
	}
	m := b.monitor(t)
	if err := m.conn.SetReadBuffer(1); err != nil { // the kernel's minimum
		t.Fatal(err)
	}
	const transactions = 100
	for i := range transactions {
		if err := b.section.Change("names", nil, map[string]string{string(Name(fmt.Sprint("eth", i+1))): ""}); err != nil {
			t.Fatal(err)
		}
	}
	if sockets := b.host.Run(t, "awk", "$2 == 12 && $9 > 0", "/proc/net/netlink"); sockets == "" {
		t.Fatal("no NETLINK_NETFILTER socket has dropped a message")
	}
	ctx, cancel := context.WithTimeout(t.Context(), wait.Timeout)
	defer cancel()
	calls := 0
	err := m.Run(ctx, func() {
		// Each call causes a transaction. Those are dropped too until the queue is empty, so the
		// calls go on only if notifications resume.
		if calls++; calls > transactions {
			cancel()
		} else if err := b.section.Change("names", nil, map[string]string{string(Name(fmt.Sprint("late", calls))): ""}); err != nil {
			t.Error(err)
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("%v after %d calls; want more than %d", err, calls, transactions)
	}
}
