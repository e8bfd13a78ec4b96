package holder

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"stellar.io/stellar/ipam"
)

// claimInterval is how often a holder looks whether a recovered state has its subnet again.
const claimInterval = 200 * time.Millisecond

// awaitsClaim reports whether the cluster is in reclaim and does not have the subnet as this
// node's yet: any proposal would fence the holder. One that was fenced that way, by a recovered
// leader, resumes when the subnet is back.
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

// bindClients takes over the addresses of clients that a restore has brought back: a client ends
// with its lease, which the journal does not know or has released. It reports whether it bound any.
// An address that a container has by now stays the container's.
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
