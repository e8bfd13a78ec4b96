package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
)

// SetNetworks atomically replaces the named networks and the grants between networks. Attach then accepts addresses in
// each network's Subnet. If an open connection is no longer allowed, it is cut in both directions. SetNetworks is
// idempotent. It adds no routes to other nodes' subnets.
//
// A restarted agent keeps the existing networks until SetNetworks is called. A call before Ensure only stores the
// networks and grants, and Ensure applies them.
//
// After any error except ErrInvalid, the update is retried by Network.Run or by the next call. Meanwhile, NetworkFault
// reports which networks are unusable.
//
// Detach a network's endpoints before removing the network, or their traffic will be blocked. If a new network reuses
// the prefix, they stay blocked until the new network has a Subnet.
func (n *Network) SetNetworks(ctx context.Context, all []NetworkSpec, grants []Grant) error {
	if !n.cfg.Subnet.IsValid() {
		return ErrNoSubnet
	}
	r, err := newNetworkList(n.cfg, all, grants)
	if err != nil {
		return fmt.Errorf("set %d networks: %w", len(all), err)
	}
	before := n.iptables.accepting()
	r = n.filters.setNetworks(r)
	if !n.modeChecked.Load() {
		return nil
	}
	n.fast.refill() // Remove the fast path entries that the new networks no longer allow.
	defer n.fast.refill()
	// Block the endpoints of removed networks first. The new rules would treat them as members of whichever network now
	// contains their addresses.
	if err := n.filters.dismissLeftovers(r); err != nil {
		n.log.Debug("leftover endpoints are not dismissed yet", "err", err) // syncGuard writes the whole set
	}
	err = errors.Join(n.forwarding.sync(ctx), n.syncDocker(ctx), n.node.sync(ctx), n.filters.syncGuard(ctx))
	err = errors.Join(err, n.filters.isolation.Load().err)
	if !before.equal(n.iptables.accepting()) {
		err = errors.Join(err, n.iptables.sync(ctx))
	}
	if err != nil {
		return fmt.Errorf("set %d networks: %w", len(all), err)
	}
	return nil
}

// InvalidNetworks returns an error for each network that SetNetworks would reject with ErrInvalid. The map is keyed by
// network name. SetNetworks accepts all other networks.
func (n *Network) InvalidNetworks(all []NetworkSpec) map[string]error {
	_, invalid := checkNetworks(n.cfg, all)
	return invalid
}

// NetworkFault returns the error that keeps Attach from using a network, or nil if the network is usable. Such a fault
// does not affect other networks.
func (n *Network) NetworkFault(prefix netip.Prefix) error {
	if err := n.links.faultAt(prefix.Addr()); err != nil {
		return err
	}
	if !n.filters.isolation.Load().active.hasPrefix(prefix) {
		return errors.New("its isolation rules are not installed yet")
	}
	return nil
}

// faultAt returns an error if the kernel has rejected the rules or the route for the network containing a.
func (ls *endpointLinks) faultAt(a netip.Addr) error {
	if err := ls.filters.isolationFault(a); err != nil {
		return err
	}
	if failed := ls.node.gateway.unrouted.Load(); failed != nil {
		return (*failed)[ls.filters.networks.Load().of(a).Subnet]
	}
	return nil
}

// placementOf returns the network that contains a new endpoint's address. It returns an error if the address cannot be
// used on this node, for example because its network's isolation rules are not installed yet.
func (ls *endpointLinks) placementOf(a netip.Addr) (localNetwork, error) {
	if err := ls.faultAt(a); err != nil {
		return localNetwork{}, fmt.Errorf("the network of %s has failed on this node: %w", a, err)
	}
	w := ls.filters.isolation.Load().active.of(a)
	if !w.Subnet.Contains(a) || a == w.Subnet.Addr() || a == w.gateway {
		return localNetwork{}, fmt.Errorf("%w: address %s in subnet %s", ErrInvalid, a, ls.cfg.Subnet)
	}
	return w, nil
}
