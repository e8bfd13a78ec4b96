package ipam

import (
	"fmt"
	"net/netip"
)

// ReserveAddress keeps an address (a /32), a block inside a subnet, or one or
// more whole subnets from being handed out, for Reason. Inside a held subnet the
// holder proposes it and Node and Epoch are the fence; elsewhere both are zero.
// It is refused with ErrAddressTaken when an address of it is bound or attached
// (cooling ones become free), with ErrSubnetInUse when it covers a subnet that is
// held or quarantined, with ErrAddressReserved when it is a reservation of
// Stellar's own. The same reservation again only changes its reason.
type ReserveAddress struct {
	Network string
	Prefix  netip.Prefix
	Reason  string
	Node    NodeID
	Epoch   Epoch

	// UnicodeReason admits a Reason that is not ASCII; WithReason sets it. The text alone cannot decide, because old logs
	// hold such commands that were refused, and a replay must refuse them again.
	UnicodeReason bool
}

// WithReason returns c with a reason. Only a reason that is not ASCII needs unicodeReasonLevel.
func (c ReserveAddress) WithReason(reason string) ReserveAddress {
	c.Reason, c.UnicodeReason = reason, !plainLine(reason, maxText)
	return c
}

func (c ReserveAddress) validate() error {
	if err := CheckReason(c.Reason); err != nil || c.UnicodeReason {
		return err
	}
	return asInvalid(checkLine("reason", c.Reason, maxText))
}

func (c ReserveAddress) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	n, sub, err := t.checkBlock(c.Network, c.Prefix, c.Node, c.Epoch)
	if err != nil {
		return Result{Err: err}
	}
	if t.foreign(n, c.Prefix) {
		return Result{Err: fmt.Errorf("%s belongs to another network than %s: %w", c.Prefix, n.Name, ErrOutOfSubnet)}
	}
	for _, kind := range [...]ReservationKind{ReservedNetwork, ReservedGateway, ReservedBroadcast} {
		if r, ok := t.reservations.get(reservationKey{c.Network, c.Prefix, kind}); ok {
			return Result{Err: fmt.Errorf("%s (%s): %w", c.Prefix, r.Reason, ErrAddressReserved)}
		}
	}
	if sub.State == Held || sub.State == Quarantined {
		keys := t.leasesOf(n, SubnetKey{c.Network, c.Prefix})
		for _, k := range keys {
			if r, _ := t.leases.get(k); r.State.active() {
				return Result{Err: fmt.Errorf("%s by %s: %w", uintToAddr(k.Addr), r.owner(), ErrAddressTaken)}
			}
		}
		for _, k := range keys {
			t.removeLease(k, sub)
		}
	}
	t.putReservation(Reservation{Network: c.Network, Prefix: c.Prefix, Kind: ReservedOperator, Reason: c.Reason})
	return Result{}
}

// checkBlock tells whether the sender may reserve or unreserve a block. It
// returns the subnet that the block lies in, zero if there is no record of it.
func (t *tx) checkBlock(network string, p netip.Prefix, node NodeID, epoch Epoch) (Network, Subnet, error) {
	n, err := t.inNetwork(network)
	switch {
	case err != nil:
		return n, Subnet{}, err
	case !p.IsValid() || !p.Addr().Is4() || p != p.Masked():
		return n, Subnet{}, fmt.Errorf("%w: block %s", ErrInvalid, p)
	case !n.covers(p):
		return n, Subnet{}, fmt.Errorf("%s is not in %s: %w", p, n.Prefix, ErrOutOfSubnet)
	}
	if p.Bits() <= n.SubnetBits {
		if sub, ok := t.usedIn(SubnetKey{network, p}); ok {
			return n, Subnet{}, fmt.Errorf("%s is %s by %s: %w", sub.Prefix, sub.State, t.nameOf(sub.Node), ErrSubnetInUse)
		}
		if node != "" || epoch != (Epoch{}) {
			return n, Subnet{}, fmt.Errorf("%w: no node owns %s", ErrInvalid, p)
		}
		return n, Subnet{}, nil
	}
	key, _ := n.SubnetOf(p.Addr())
	sub, _ := t.subnets.get(key)
	if sub.State == Held || node != "" || epoch != (Epoch{}) {
		_, sub, err = Fence{Subnet: key, Node: node, Epoch: epoch}.check(t)
	}
	return n, sub, err
}
