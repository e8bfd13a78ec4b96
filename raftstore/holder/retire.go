package holder

import (
	"context"
	"fmt"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/journal"
)

// Retire ends the holder's work with the cluster, for its subnet is not this node's any more:
// no address is bound, and those that are can be released.
func (h *Holder) Retire(why error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.retired = true
	if h.halted == nil {
		h.halted = fmt.Errorf("%w: %w", ErrFenced, why)
	}
}

// Forget removes all that the journal has of a subnet that no holder has and no interface
// carries an address of. It is idempotent.
func (h *Holder) Forget(ctx context.Context, s ipam.SubnetKey) error {
	records, err := h.journal.All(ctx)
	if err != nil {
		return fmt.Errorf("forget %s: %w", s, err)
	}
	var gone []journal.Record
	for _, r := range records {
		switch {
		case r.Subnet != s:
		case r.Op == journal.OpReserve:
			gone = append(gone, journal.Record{Op: journal.OpUnreserve, Prefix: r.Prefix})
		default:
			gone = append(gone, journal.Record{Op: journal.OpFree, Addr: r.Addr})
		}
	}
	if len(gone) == 0 {
		return nil
	}
	if err := h.journal.Append(ctx, gone...); err != nil {
		return fmt.Errorf("forget %s: %w", s, err)
	}
	return nil
}
