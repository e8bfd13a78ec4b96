package ipam

import "net/netip"

// ReleaseLease ends the owner's hold on the address, which then cools. When the
// owner does not hold it, nothing is left to do and the command succeeds.
type ReleaseLease struct {
	Fence
	Addr  netip.Addr
	Owner Owner
}

func (c ReleaseLease) apply(t *tx) Result {
	k, r, sub, err := c.checkLease(t, c.Addr, c.Owner)
	if err != nil {
		return Result{Err: err}
	}
	if r.State.active() && r.ownerKey() == ownerKey(c.Owner) {
		r.State = Cooling
		t.putLease(k, r, sub)
	}
	return Result{Addr: c.Addr}
}
