package agent

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"stellar.io/stellar/ipam"
)

// TestAddressHistory: an address belongs to its last identity, also for the next agent, and the oldest entries go.
func TestAddressHistory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := newAddressHistory(dir)
	entry := func(name string, host int) lastAddress {
		addr := netip.AddrFrom4([4]byte{10, 0, byte(host >> 8), byte(host)})
		return lastAddress{identity{"default", "net", name}, addr, ipam.Owner{ID: name, Created: int64(host)}, time.Time{}}
	}
	for host := range maxHistory + 2 {
		h.record(entry(fmt.Sprint(host), host))
	}
	h.record(entry("other", 5))
	h.record(entry("6", 9000))
	h.record(entry("next", 6))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	h.keepSaved(ctx, slog.New(slog.DiscardHandler))

	h = newAddressHistory(dir)
	if err := h.load(); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]lastAddress{"0": {}, "4": entry("4", 4), "5": {}, "other": entry("other", 5), "6": entry("6", 9000), "next": entry("next", 6)} {
		if got := h.last(identity{"default", "net", name}); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}
