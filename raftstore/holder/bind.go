package holder

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/ipam"
)

// bindOp is a Bind under way. It goes on when its caller leaves.
type bindOp struct {
	lease  *lease
	again  bool      // the owner had this address before, and no other owner has had it since
	begin  time.Time // CommitWait counts from here
	at     int       // which of its group's commands binds it; -1: it is not proposed
	done   chan struct{}
	result Lease // set before done is closed
	err    error // likewise
}

// errNext: the picked address was refused, the next one may do.
var errNext = errors.New("picked address was refused")

// maxPicks bounds how many picked addresses in a row may be refused.
const maxPicks = 16

// Bind gives the owner an address: the one it has, r.Want, r.Prefer, or the one that was not
// used for longest. It returns when the lease is in the journal and either committed
// or, after Config.CommitWait, provisional. It may be repeated after any error, that
// of ctx included. Refusals: ipam.ErrAddressTaken (with ErrUnresolved when it may
// pass), ipam.ErrAddressReserved, ipam.ErrOutOfSubnet, ipam.ErrNoAvailableIP,
// ipam.ErrOwnerHasAddress (it has another than r.Want, or with ErrOwnerElsewhere one on
// another node), ipam.ErrInvalid; also
// ErrNotAdopted, ErrFenced, raftstore.ErrStopped, ErrClosed, journal.ErrFailed.
func (h *Holder) Bind(ctx context.Context, r BindRequest) (Lease, error) {
	got, err := h.bindFor(ctx, r)
	if err == nil {
		err = h.recall(ctx, got.Addr)
	}
	if errors.Is(err, ipam.ErrOwnerHasAddress) {
		h.cfg.Store.View(func(s *ipam.State) {
			if l, ok := s.LeaseByOwner(r.Owner); ok && l.Node != h.cfg.Node {
				other, _ := s.Node(l.Node)
				err = errOwnerOn(other, err)
			}
		})
	}
	if err != nil {
		return Lease{}, fmt.Errorf("bind %s: %w", r.Owner, err)
	}
	h.cfg.OnBind(got.Owner, got.Addr)
	return got, nil
}

func (h *Holder) bindFor(ctx context.Context, r BindRequest) (Lease, error) {
	if err := h.validate(r); err != nil {
		return Lease{}, err
	}
	var refused error
	begin := h.cfg.Clock.Now()
	for range maxPicks {
		got, op, err := h.startBind(ctx, r)
		if op == nil {
			return got, err
		}
		select {
		case <-op.done:
		case <-ctx.Done():
			return Lease{}, context.Cause(ctx)
		}
		if !errors.Is(op.err, errNext) {
			if op.err == nil {
				h.log.Debug("address bound", "container", r.Owner.ID, "address", op.result.Addr, "provisional", op.result.Provisional, "took", h.cfg.Clock.Now().Sub(begin))
			}
			return op.result, op.err
		}
		refused, r.Prefer = op.err, netip.Addr{}
	}
	return Lease{}, fmt.Errorf("%d addresses in a row: %w", maxPicks, refused)
}

// validate returns ipam.ErrInvalid for what the state would always refuse.
func (h *Holder) validate(r BindRequest) error {
	return ipam.BindLease{Owner: r.Owner, Hostname: r.Hostname}.Validate()
}

// startBind returns the lease that the owner has, or starts an operation that gets one.
func (h *Holder) startBind(ctx context.Context, r BindRequest) (Lease, *bindOp, error) {
	for {
		h.mu.Lock()
		got, op, wait, err := h.tryBind(r)
		starts := op != nil && h.queue(op)
		h.mu.Unlock()
		if starts {
			h.cfg.Clock.Go(h.bindGroup)
		}
		if wait == nil {
			return got, op, err
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return Lease{}, nil, context.Cause(ctx)
		}
	}
}

// tryBind finds or takes an address. wait is set when another operation works on
// the owner's lease. The caller holds h.mu.
func (h *Holder) tryBind(r BindRequest) (got Lease, op *bindOp, wait <-chan struct{}, err error) {
	if err := h.usable(); err != nil {
		return Lease{}, nil, nil, err
	}
	if l := h.owners[r.Owner]; l != nil {
		switch {
		case l.op != nil:
			return Lease{}, nil, l.op, nil
		case r.Want.IsValid() && r.Want != l.addr:
			return Lease{}, nil, nil, fmt.Errorf("%s: %w", l.addr, ipam.ErrOwnerHasAddress)
		case l.doubtful && h.journal.Failed() != nil:
			return Lease{}, nil, nil, h.journal.Failed()
		}
		l.doubtful = false
		return h.view(l), nil, nil, nil
	}
	if h.halted != nil {
		return Lease{}, nil, nil, h.halted
	}
	l, wait, err := h.takeAddress(r)
	if l == nil {
		return Lease{}, nil, wait, err
	}
	l.owner, l.static, l.hostname = r.Owner, r.Want.IsValid(), r.Hostname
	l.active, l.attached, l.confirmed, l.cooling, l.unwritten, l.doubtful = true, false, false, false, false, false
	l.since = h.cfg.Clock.Now()
	again := h.leases[l.addr] == l
	if !again {
		l.before = h.leases[l.addr]
		l.inheritProposal()
	}
	h.owners[r.Owner] = l
	h.put(l)
	h.begin(l)
	l.binding = true
	return Lease{}, &bindOp{lease: l, again: again, begin: l.since, at: -1, done: l.op}, nil, nil
}

// takeAddress takes an address out of the picker. The caller holds h.mu.
func (h *Holder) takeAddress(r BindRequest) (l *lease, wait <-chan struct{}, err error) {
	// An owner that comes back gets what it had, even while a command about it and
	// that address is unresolved: it changes nothing for anybody else. What it had
	// asked for by name it gets by name only: it may have skipped a cool-down.
	for _, old := range h.leasesOf(r.Owner) {
		if r.Want.IsValid() && r.Want != old.addr || old.static && !r.Want.IsValid() {
			continue
		}
		if old.op != nil {
			return nil, old.op, nil
		}
		if h.kept[old.addr] {
			continue // reserved meanwhile, or it may be
		}
		if old.cooling && old.proposal == nil && h.picker.Take(old.addr) != nil {
			continue
		}
		return old, nil, nil
	}
	if !r.Want.IsValid() {
		a, err := h.pick(r)
		if err != nil {
			return nil, nil, err
		}
		return &lease{addr: a}, nil, nil
	}
	if err := h.take(r.Want); err != nil {
		switch l := h.leases[r.Want]; {
		case l != nil && l.active:
			err = fmt.Errorf("%w by %s", err, l.owner)
		case l != nil:
			err = fmt.Errorf("%w: %w", err, ErrUnresolved)
		}
		return nil, nil, err
	}
	return &lease{addr: r.Want}, nil, nil
}

// take takes a certain address out of the picker. It succeeds even if the address's released lease has an unresolved
// proposal. Otherwise a recreated container could not get its address without a leader. This is safe for two reasons:
//
//   - A release, mark or free names the previous owner, and so changes nothing for the next owner.
//   - A bind must be resolved before the next owner's bind is proposed; see lease.inheritProposal.
//
// The caller holds h.mu.
func (h *Holder) take(a netip.Addr) error {
	l := h.leases[a]
	released := l != nil && !l.active && l.op == nil
	switch {
	case !released || l.proposal == nil:
	case !l.proposal.claims(a):
		l.proposal.leases = slices.DeleteFunc(slices.Clone(l.proposal.leases), func(other *lease) bool { return other == l })
		l.proposal, l.cooling = nil, false
		h.cool(l)
	case !h.kept[a] && !h.blocked[a]:
		return nil // The picker still counts the address as taken.
	}
	return h.picker.Take(a)
}

// pick takes an address of the request's range out of the picker. The caller holds h.mu.
func (h *Holder) pick(r BindRequest) (netip.Addr, error) {
	last := h.leases[r.Prefer]
	// Clients may still send to a stranger who had the address meanwhile.
	strangers := last != nil && last.owner != r.Predecessor && !h.cooled(last, h.now())
	excluded := func(a netip.Addr) bool { return a == r.Except || r.Avoid != nil && r.Avoid.Contains(a) }
	if r.Prefer.IsValid() && !excluded(r.Prefer) && !strangers {
		if h.take(r.Prefer) == nil {
			return r.Prefer, nil
		}
		if last != nil && !last.active && last.proposal != nil {
			return netip.Addr{}, fmt.Errorf("%s: %w", r.Prefer, ErrUnresolved)
		}
	}
	if r.Range.IsValid() || r.Avoid != nil {
		return h.picker.PickExcept(r.Range, excluded)
	}
	return h.picker.Pick(h.now())
}
