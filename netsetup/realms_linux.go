package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
)

// SetRealms makes these the networks besides the first, and these the grants between
// networks, all at once. From then on Attach takes addresses of their subnets, and what is
// open between networks that no grant joins any more is cut, whichever side sends.
//
// It is idempotent. What an earlier process was told holds until the first call, which may
// come before Ensure: then Ensure makes all of it. On an error that is not ErrInvalid what
// is missing is made by Run, or by the next call; RealmFault says which networks are out of use until then.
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
	err = errors.Join(err, n.isolation.Load().err)
	if !before.equal(n.accepting()) {
		err = errors.Join(err, n.syncForward(ctx))
	}
	if err != nil {
		return fmt.Errorf("set %d networks: %w", len(all), err)
	}
	return nil
}

// InvalidRealms returns, by name, the networks for which SetRealms would return ErrInvalid. It
// takes the rest.
func (n *Network) InvalidRealms(all []Realm) map[string]error {
	_, invalid := checkRealms(n.cfg, all)
	return invalid
}

// RealmFault returns why Attach refuses the addresses of a network that SetRealms was given; nil
// if it takes them. The first network and the other networks are not affected by such a fault.
func (n *Network) RealmFault(prefix netip.Prefix) error {
	if err := n.realmFault(prefix.Addr()); err != nil {
		return err
	}
	if !n.built.Load().names(prefix) {
		return errors.New("its isolation rules are not installed yet")
	}
	return nil
}

// realmFault returns why the kernel has refused the network of an address.
func (n *Network) realmFault(a netip.Addr) error {
	if err := n.isolationFault(a); err != nil {
		return err
	}
	w, _ := n.realms.Load().of(a)
	if failed := n.unrouted.Load(); failed != nil {
		return (*failed)[w.Subnet]
	}
	return nil
}

// isolationFault returns why the kernel's rules would not confine an endpoint with the address.
func (n *Network) isolationFault(a netip.Addr) error {
	i := n.isolation.Load()
	if w, ok := i.wanted.of(a); ok && i.failed[w.Prefix] {
		return i.err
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
//
// A table that the kernel refuses is no error here, since the first network needs none. It is
// recorded in n.isolation, and the audit tries again.
func (n *Network) syncWalls(rest func(masquerade bool) error) error {
	wanted := n.realms.Load()
	built, result := wanted, &isolation{wanted: wanted}
	if len(wanted.all) > 0 {
		built, result.err = n.writeWalls(wanted)
	}
	if err := rest(len(built.all) == 0); err != nil {
		return err
	}
	if len(wanted.all) == 0 {
		result.err = n.walls.Remove()
	}
	if result.err != nil {
		result.err, result.failed = fmt.Errorf("nftables table %s: %w", wallsName, result.err), unconfined(wanted, built)
	}
	n.isolation.Store(result)
	n.built.Store(built)
	return nil
}

// writeWalls writes the table for wanted and returns what is in force: with an error, what
// fallback has achieved.
func (n *Network) writeWalls(wanted *realms) (*realms, error) {
	write := func(r *realms) error {
		elements := n.withOwnDNS(r.elements(n.cfg.Subnet))
		elements[nodeAddrSet] = n.nodeAddrs.elements()
		return n.walls.Sync(walls(n.cfg, r.core(n.cfg.Subnet)), elements)
	}
	err := write(wanted)
	if err == nil {
		return wanted, nil
	}
	elements, readErr := n.walls.Elements()
	if readErr != nil {
		return n.built.Load(), err // a transaction that fails changes nothing
	}
	have, readErr := recallRealms(n.cfg, elements)
	if readErr != nil {
		have = wanted.with(nil, nil)
	}
	return fallback(wanted, have, n.cfg.Subnet, write), err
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
