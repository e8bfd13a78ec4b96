package ipam

import (
	"fmt"
	"net/netip"
)

// BindLease leases an address to the owner and answers Addr. It replaces a cooling
// lease of any owner. An owner that has this address keeps it, attached
// if it was, with Static and Hostname brought up to date. It is refused with
// ErrAddressTaken, ErrAddressReserved, ErrOutOfSubnet, with ErrOwnerHasAddress
// (and Addr) when the owner has another address, and when the fence is wrong.
type BindLease struct {
	Fence
	Addr     netip.Addr
	Owner    Owner
	Static   bool
	Hostname string
}

// Validate returns ErrInvalid for an owner or a host name that is always refused.
func (c BindLease) Validate() error {
	if err := checkOptionalWord("host name", c.Hostname, maxHostname); err != nil {
		return asInvalid(err)
	}
	return c.Owner.validate()
}

func (c BindLease) apply(t *tx) Result {
	if err := c.Validate(); err != nil {
		return Result{Err: err}
	}
	k, old, sub, err := c.checkLease(t, c.Addr, c.Owner)
	if err != nil {
		return Result{Err: err}
	}
	if r, ok := t.reserved(c.Subnet.Network, addrPrefix(c.Addr)); ok {
		return Result{Err: fmt.Errorf("%s (%s): %w", c.Addr, r.Reason, ErrAddressReserved)}
	}
	r := newLeaseRecord(c.Owner, c.Hostname)
	r.State, r.Static = Bound, c.Static
	if has, ok := t.byOwner[r.ownerKey()]; ok && has != k {
		a := uintToAddr(has.Addr)
		return Result{Addr: a, Err: fmt.Errorf("%s has %s: %w", c.Owner, a, ErrOwnerHasAddress)}
	}
	if old.State.active() {
		if old.ownerKey() != r.ownerKey() {
			return Result{Err: fmt.Errorf("%s by %s: %w", c.Addr, old.owner(), ErrAddressTaken)}
		}
		if old.Static == c.Static && old.hostname() == c.Hostname {
			return Result{Addr: c.Addr}
		}
		r.State = old.State
	}
	t.putLease(k, r, sub)
	return Result{Addr: c.Addr}
}
