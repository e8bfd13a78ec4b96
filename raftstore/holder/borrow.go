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

// borrowing tracks an address that a temporary endpoint uses without a lease.
type borrowing struct {
	revoke   func()
	returned chan struct{}
}

// Borrow returns an address for a temporary endpoint that does not outlive this process. It stores nothing and needs no
// leader.
//
// Borrow picks the highest address that has no lease record. If every address has one, it picks an address whose lease
// has been released. It never returns the address passed as `except`.
//
// Borrowing does not affect which address Bind picks. If Bind picks the borrowed address, it calls revoke and then
// waits for giveBack. revoke must not block. Call giveBack exactly once, after removing the address from its interface.
func (h *Holder) Borrow(except netip.Addr, revoke func()) (a netip.Addr, giveBack func(), err error) {
	return h.BorrowIn(h.cfg.Subnet.Prefix, except, revoke)
}

// BorrowIn is like Borrow, but picks the address from the given range within the holder's subnet.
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
			return a, h.markBorrowed(a, revoke), nil
		case !l.active && !l.attached:
			released = cmp.Or(released, a)
		}
	}
	if !released.IsValid() {
		return netip.Addr{}, nil, fmt.Errorf("%w in %s", ipam.ErrNoAvailableIP, subnet)
	}
	return released, h.markBorrowed(released, revoke), nil
}

// BorrowBroadcast borrows the subnet's last address, which Bind never allocates. The caller must ensure that no
// interface treats it as a broadcast address.
func (h *Holder) BorrowBroadcast() (a netip.Addr, giveBack func(), err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a = lastAddr(h.cfg.Subnet.Prefix)
	if h.borrowed[a] != nil {
		return netip.Addr{}, nil, fmt.Errorf("%w in %s", ipam.ErrNoAvailableIP, h.cfg.Subnet.Prefix)
	}
	return a, h.markBorrowed(a, func() {}), nil
}

// markBorrowed records that a temporary endpoint uses the address a. If Bind needs the address, it calls revoke and
// waits. The returned function deletes the record and lets Bind continue. The caller must hold h.mu.
func (h *Holder) markBorrowed(a netip.Addr, revoke func()) (giveBack func()) {
	b := &borrowing{revoke: revoke, returned: make(chan struct{})}
	h.borrowed[a] = b
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.borrowed, a)
		close(b.returned)
	}
}

// recall asks the borrower of an address, if any, to give it back, and waits until that has happened.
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
