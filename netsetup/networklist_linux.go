package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"stellar.io/stellar/internal/linux/nlx"
)

// SetNetworks makes these the networks besides the default network, and these the grants between
// networks, all at once. From then on Attach takes addresses of their subnets, and what is
// open between networks that no grant joins any more is cut, whichever side sends.
//
// It is idempotent. What an earlier process was told holds until the first call, which may
// come before Ensure: then Ensure makes all of it. On an error that is not ErrInvalid what
// is missing is made by Run, or by the next call; NetworkFault says which networks are out of use until then.
//
// A network is removed after its endpoints: those that are left pass nothing, also in the prefix
// of a later network, until that has a Subnet. Routes to other nodes' subnets are not made here.
func (n *Network) SetNetworks(ctx context.Context, all []NetworkSpec, grants []Grant) error {
	if !n.cfg.Subnet.IsValid() {
		return ErrNoSubnet
	}
	r, err := newNetworkList(n.cfg, all, grants)
	if err != nil {
		return fmt.Errorf("set %d networks: %w", len(all), err)
	}
	before := n.accepting()
	if old := n.networks.Load(); old.equal(r) {
		r = old
	}
	n.networks.Store(r)
	n.networksSet.Store(true)
	if !n.modeChecked.Load() {
		return nil
	}
	// Leftovers go first: the new rules would take them for members of the network that has their addresses.
	if err := n.dismissLeftovers(r); err != nil {
		n.log.Debug("leftover endpoints are not dismissed yet", "err", err) // syncGuard writes the whole set
	}
	err = errors.Join(n.syncFilter(ctx), n.syncNode(ctx), n.syncGuard(ctx))
	err = errors.Join(err, n.isolation.Load().err)
	if !before.equal(n.accepting()) {
		err = errors.Join(err, n.syncForward(ctx))
	}
	if err != nil {
		return fmt.Errorf("set %d networks: %w", len(all), err)
	}
	return nil
}

// InvalidNetworks returns, by name, the networks for which SetNetworks would return ErrInvalid. It
// takes the rest.
func (n *Network) InvalidNetworks(all []NetworkSpec) map[string]error {
	_, invalid := checkNetworks(n.cfg, all)
	return invalid
}

// NetworkFault returns why Attach refuses the addresses of a network that SetNetworks was given; nil
// if it takes them. The other networks are not affected by such a fault.
func (n *Network) NetworkFault(prefix netip.Prefix) error {
	if err := n.faultAt(prefix.Addr()); err != nil {
		return err
	}
	if !n.isolation.Load().active.names(prefix) {
		return errors.New("its isolation rules are not installed yet")
	}
	return nil
}

// faultAt returns why the kernel has refused the network of an address.
func (n *Network) faultAt(a netip.Addr) error {
	if err := n.isolationFault(a); err != nil {
		return err
	}
	if failed := n.gateway.unrouted.Load(); failed != nil {
		return (*failed)[n.networks.Load().of(a).Subnet]
	}
	return nil
}

// placementOf returns the network in which an endpoint with the address is attached. Of the named
// networks it knows those that the kernel isolates already.
func (n *Network) placementOf(a netip.Addr) (localNetwork, error) {
	if err := n.faultAt(a); err != nil {
		return localNetwork{}, fmt.Errorf("the network of %s has failed on this node: %w", a, err)
	}
	w := n.isolation.Load().active.of(a)
	if !w.Subnet.Contains(a) || a == w.Subnet.Addr() || a == w.gateway {
		return localNetwork{}, fmt.Errorf("%w: address %s in subnet %s", ErrInvalid, a, n.cfg.Subnet)
	}
	return w, nil
}

// isolationFault returns why the kernel's rules would not confine an endpoint with the address.
func (n *Network) isolationFault(a netip.Addr) error {
	if i := n.isolation.Load(); i.failed[i.wanted.of(a).Prefix] {
		return i.err
	}
	return nil
}

// adoptNetworks reads the networks of an earlier process from the kernel, unless SetNetworks was called.
func (n *Network) adoptNetworks() error {
	if n.networksSet.Load() {
		return nil
	}
	have, err := n.isolationTable.Elements()
	if err != nil {
		return err
	}
	r, err := parseNetworkList(n.cfg, have)
	if err != nil {
		n.log.Warn("cannot adopt the networks of the previous agent", "err", err)
		return nil
	}
	if !n.networksSet.Load() {
		n.networks.Store(r)
	}
	return nil
}

// syncTables writes the isolation table, if there are networks to isolate, and the table
// `inet stellar`. One of the two masquerades at all times. syncMu is held.
//
// An isolation table that the kernel refuses is no error here, since the default network needs
// none. It is recorded in n.isolation, and the audit tries again.
func (n *Network) syncTables(opened []nlx.Link) error {
	wanted := n.networks.Load()
	result := &isolation{wanted: wanted, active: wanted}
	if wanted.isolated() {
		result.active, result.err = n.writeIsolation(wanted)
	}
	if err := n.filter.Sync(filterTable(n.cfg, result, opened, n.fwd.ipv6)); err != nil {
		return err
	}
	if !wanted.isolated() {
		result.err = n.isolationTable.Remove()
	}
	if result.err != nil {
		result.err, result.failed = fmt.Errorf("nftables table %s: %w", isolationName, result.err), unconfined(wanted, result.active)
	}
	n.isolation.Store(result)
	return nil
}

// writeIsolation writes the table for wanted and returns what is in force: with an error, what
// fallback has achieved.
func (n *Network) writeIsolation(wanted *networkList) (*networkList, error) {
	write := func(r *networkList) error {
		elements := r.elements()
		if n.ownDNS.Load() {
			elements[ownDNSSet] = rangeKeys(spansOf(netip.PrefixFrom(n.cfg.Gateway, 32)))
		}
		elements[nodeAddrSet] = n.nodeAddrs.elements()
		return n.isolationTable.Sync(isolationTable(n.cfg, r.core(), r), elements)
	}
	err := write(wanted)
	if err == nil {
		return wanted, nil
	}
	elements, readErr := n.isolationTable.Elements()
	if readErr != nil {
		return n.isolation.Load().active, err // a transaction that fails changes nothing
	}
	have, readErr := parseNetworkList(n.cfg, elements)
	if readErr != nil {
		have = wanted.with(nil, nil)
	}
	return fallback(wanted, have, write), err
}

// checkTables restores all rules if the isolation or the ingress table is gone. A node with one
// network that accepts any source has neither. For IPv6, the guard does the ingress table's job.
func (w *watch) checkTables(ctx context.Context) error {
	ipv6 := w.n.rulesPrefix().IsValid()
	if !w.n.isolation.Load().active.isolated() && !w.n.ingress.active.Load() && !ipv6 {
		return nil
	}
	now, err := w.n.rules.Others()
	if err != nil || now == w.stood {
		return err
	}
	gone, err := w.n.isolationTable.Gone()
	if err == nil && !gone {
		gone, err = w.n.ingress.section.Gone()
	}
	if err == nil && !gone && ipv6 {
		gone, err = w.n.guard.section.Gone()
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
