package holder

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// borrowing is an address that a temporary endpoint has without a lease.
type borrowing struct {
	revoke   func()
	returned chan struct{}
}

// Borrow returns the highest unused address other than except, for an endpoint that ends with this
// process. It writes nothing, needs no leader, and does not change which address any Bind gets: if
// one gets this address, it calls revoke, which must not block, and waits for giveBack. Call giveBack
// once, when no interface has the address.
func (h *Holder) Borrow(except netip.Addr, revoke func()) (a netip.Addr, giveBack func(), err error) {
	return h.BorrowIn(h.cfg.Subnet.Prefix, except, revoke)
}

// BorrowIn is Borrow for a part of the subnet.
func (h *Holder) BorrowIn(subnet netip.Prefix, except netip.Addr, revoke func()) (a netip.Addr, giveBack func(), err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := errors.Join(h.usable(), h.halted); err != nil {
		return netip.Addr{}, nil, err
	}
	for a = lastAddr(subnet); h.leases[a] != nil || h.kept[a] || h.borrowed[a] != nil || a == except; {
		if a = a.Prev(); !subnet.Contains(a) {
			return netip.Addr{}, nil, fmt.Errorf("%w in %s", ipam.ErrNoAvailableIP, subnet)
		}
	}
	b := &borrowing{revoke: revoke, returned: make(chan struct{})}
	h.borrowed[a] = b
	return a, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.borrowed, a)
		close(b.returned)
	}, nil
}

// recall returns when a leased address is no longer borrowed.
func (h *Holder) recall(ctx context.Context, a netip.Addr) error {
	h.mu.Lock()
	b := h.borrowed[a]
	h.mu.Unlock()
	if b == nil {
		return nil
	}
	b.revoke()
	if !chans.Wait(ctx, b.returned) {
		return context.Cause(ctx)
	}
	return nil
}
