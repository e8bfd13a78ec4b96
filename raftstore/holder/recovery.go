package holder

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"stellar.io/stellar/ipam"
)

// claimInterval is how often a Holder checks whether this node has regained its subnet after a cluster recovery.
const claimInterval = 200 * time.Millisecond

// awaitsClaim reports whether the holder must wait for its subnet to be reclaimed after a recovery. If the holder made
// a proposal too early, the leader would reject it and the holder would halt with ErrFenced.
//
// Once the subnet is reclaimed, awaitsClaim also resumes a holder that has halted in this way.
func (h *Holder) awaitsClaim() bool {
	var generation uint64
	var reclaim, held bool
	h.cfg.Store.View(func(s *ipam.State) {
		generation, reclaim = s.Generation()
		sub, _ := s.Subnet(h.fence.Subnet)
		held = sub.State == ipam.Held && sub.Fence() == h.fence
	})
	if !held {
		return reclaim
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if generation > h.generation && errors.Is(h.halted, ErrFenced) && !h.retired {
		h.halted = nil
		h.log.Info("the subnet is reclaimed, addresses are handed out again", "subnet", h.cfg.Subnet.Prefix, "generation", generation)
	}
	h.generation = generation
	return false
}

// bindClients calls Bind for each WireGuard client that has a lease in the cluster's state but not in the local
// journal. Such clients exist after a restore. It reports whether it bound any.
//
// Bind adds the lease to the journal. Without this step, the caller would release the lease as unused, and releasing a
// client's lease deletes the client. A client is skipped if a container now uses its address.
func (h *Holder) bindClients(ctx context.Context, have map[netip.Addr]ipam.Lease) (bound bool, err error) {
	for addr, l := range have {
		if l.Owner.Kind != ipam.OwnerClient || l.State == ipam.Cooling {
			continue
		}
		h.mu.Lock()
		known := h.owners[l.Owner] != nil
		h.mu.Unlock()
		exists := false
		if !known {
			h.cfg.Store.View(func(s *ipam.State) { _, _, exists = s.Client(l.Owner.ID) })
		}
		if !exists {
			continue
		}
		switch _, err := h.Bind(ctx, BindRequest{Owner: l.Owner, Want: addr}); {
		case err == nil:
			bound = true
		case errors.Is(err, ipam.ErrAddressTaken) && !errors.Is(err, ErrUnresolved), errors.Is(err, ipam.ErrAddressReserved):
			h.log.Warn("a restored client is cut off: its address is in use", "client", l.Owner.ID, "address", addr, "error", err)
		default:
			return bound, err
		}
	}
	return bound, nil
}
