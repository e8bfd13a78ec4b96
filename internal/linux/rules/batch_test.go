package rules

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestSmallSocketBuffers limits the keeper's socket as an unprivileged container does on Linux before 6.18.
func TestSmallSocketBuffers(t *testing.T) {
	t.Parallel()
	const defaultLimit = 212992 // of net.core.rmem_max and wmem_max
	ns := testx.NewNetNS(t)
	keeper := New(ns.FD)
	defer keeper.Close()
	section := keeper.Section("large", func() {}, IPv4)
	write := func(count int) error {
		err := keeper.exchange(func(c *lastingConn) error {
			return errors.Join(c.socket.SetReadBuffer(defaultLimit), c.socket.SetWriteBuffer(defaultLimit))
		})
		if err != nil {
			t.Fatal(err)
		}
		list := slices.Repeat([]Rule{NewRule("sample", IsTCP(), DestPort.Is(0, 80), Accept())}, count)
		return section.Sync([]Table{{Family: IPv4, Chains: []Chain{{Name: "many", Rules: list}}}}, nil)
	}
	if err := write(1000); err != nil {
		t.Fatal(err)
	}
	if err := write(2000); !strings.Contains(fmt.Sprint(err), "net.core.wmem_max") {
		t.Errorf("a transaction that exceeds the send buffer returns %v", err)
	}
	if count := strings.Count(ns.Run(t, "nft", "list ruleset"), "sample"); count != 1000 {
		t.Errorf("the kernel has %d rules, want the 1000 of the first transaction", count)
	}
}

// TestGrowthStaysRestorable: small updates in place must not add up to a table that exceeds the send buffer after a flush.
func TestGrowthStaysRestorable(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	keeper := New(ns.FD)
	defer keeper.Close()
	section := keeper.Section("growing", func() {}, IPv4)
	section.UpdateInPlace()
	if err := keeper.exchange(func(c *lastingConn) error { return c.socket.SetWriteBuffer(20000) }); err != nil {
		t.Fatal(err)
	}
	var chains []Chain
	var err error
	for err == nil && len(chains) < 20 {
		list := slices.Repeat([]Rule{NewRule("sample", IsTCP(), DestPort.Is(0, 80), Accept())}, 20)
		chains = append(chains, Chain{Name: fmt.Sprint("chain", len(chains)), Rules: list})
		err = section.Sync([]Table{{Family: IPv4, Chains: chains}}, nil)
	}
	if !errors.Is(err, errSendBuffer) {
		t.Errorf("the table has grown to %d chains: %v", len(chains), err)
	}
	before := ns.Run(t, "nft", "list ruleset")
	ns.Run(t, "nft", "flush ruleset")
	if err := keeper.Restore(); err != nil || ns.Run(t, "nft", "list ruleset") != before {
		t.Errorf("the table is not restored: %v", err)
	}
}
