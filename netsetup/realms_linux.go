package netsetup

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// SetRealms makes these the networks besides the first, and these the grants between
// networks, all at once. From then on Attach takes addresses of their subnets, and what is
// open between networks that no grant joins any more is cut, whichever side sends.
//
// It is idempotent. What an earlier process was told holds until the first call, which may
// come before Ensure: then Ensure makes all of it. On an error that is not ErrInvalid what
// is missing is made by Run, or by the next call.
//
// A network is removed after its endpoints: those that are left pass nothing. Routes to
// other nodes' subnets are not made here.
func (n *Network) SetRealms(ctx context.Context, all []Realm, grants []Grant) error {
	if !n.cfg.Subnet.IsValid() {
		return ErrNoSubnet
	}
	r, err := newRealms(n.cfg, all, grants)
	if err != nil {
		return fmt.Errorf("set %d networks: %w", len(all), err)
	}
	before := n.accepting()
	if old := n.realms.Load(); old.equal(r) {
		r = old
	}
	n.realms.Store(r)
	n.told.Store(true)
	if !n.alone.Load() {
		return nil
	}
	err = errors.Join(n.syncFilter(ctx), n.layout.sync(ctx), n.syncGuard(ctx))
	if !slices.Equal(before, n.accepting()) {
		err = errors.Join(err, n.syncForward(ctx))
	}
	if err != nil {
		return fmt.Errorf("set %d networks: %w", len(all), err)
	}
	return nil
}

// recall takes over what an earlier process was told, unless this one was told something.
func (n *Network) recall() error {
	if n.told.Load() {
		return nil
	}
	have, err := n.walls.Elements()
	if err != nil {
		return err
	}
	r, err := recallRealms(n.cfg, have)
	if err != nil {
		n.log.Warn("the networks that an earlier process has left cannot be used", "err", err)
		return nil
	}
	if !n.told.Load() {
		n.realms.Store(r)
	}
	return nil
}

// syncWalls writes the table that keeps networks apart, if there are any to keep apart, and
// has the rest of the filter written; masquerade says whether that is to have the way out.
// At no time is there none. syncMu is held.
func (n *Network) syncWalls(rest func(masquerade bool) error) error {
	r := n.realms.Load()
	var err error
	if len(r.all) > 0 {
		if err = n.walls.Sync(walls(n.cfg, r.core(n.cfg.Subnet)), n.withOwnDNS(r.elements(n.cfg.Subnet))); err == nil {
			err = rest(false)
		}
	} else if err = rest(true); err == nil {
		err = n.walls.Remove()
	}
	if err == nil {
		n.built.Store(r)
	}
	return err
}

// walls restores all rules if the isolation or the ingress table is gone. A node with one
// network that accepts any source has neither.
func (w *watch) walls(ctx context.Context) error {
	if len(w.n.built.Load().all) == 0 && !w.n.ingress.active.Load() {
		return nil
	}
	now, err := w.n.rules.Others()
	if err != nil || now == w.stood {
		return err
	}
	gone, err := w.n.walls.Gone()
	if err == nil && !gone {
		gone, err = w.n.ingress.section.Gone()
	}
	if err != nil {
		return err
	}
	w.stood = now
	if gone {
		return w.rules(ctx)
	}
	return nil
}
