package holder

import (
	"cmp"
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

// Borrow returns the highest unused address other than except, or else a released one, for an endpoint that
// ends with this process. It writes nothing, needs no leader, and does not change which address any Bind gets: if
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
	var released netip.Addr
	for a = lastAddr(subnet); subnet.Contains(a); a = a.Prev() {
		switch l := h.leases[a]; {
		case h.kept[a] || h.borrowed[a] != nil || a == except:
		case l == nil:
			return a, h.lend(a, revoke), nil
		case !l.active && !l.attached:
			released = cmp.Or(released, a)
		}
	}
	if !released.IsValid() {
		return netip.Addr{}, nil, fmt.Errorf("%w in %s", ipam.ErrNoAvailableIP, subnet)
	}
	return released, h.lend(released, revoke), nil
}

// BorrowBroadcast is Borrow for the subnet's last address, which no Bind gets. The caller knows
// that no interface takes it for a broadcast address.
func (h *Holder) BorrowBroadcast() (a netip.Addr, giveBack func(), err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a = lastAddr(h.cfg.Subnet.Prefix); h.borrowed[a] != nil {
		return netip.Addr{}, nil, fmt.Errorf("%w in %s", ipam.ErrNoAvailableIP, h.cfg.Subnet.Prefix)
	}
	return a, h.lend(a, func() {}), nil
}

// lend records a borrowed address. The caller holds h.mu.
func (h *Holder) lend(a netip.Addr, revoke func()) (giveBack func()) {
	b := &borrowing{revoke: revoke, returned: make(chan struct{})}
	h.borrowed[a] = b
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.borrowed, a)
		close(b.returned)
	}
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
