package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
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
	before := n.iptables.accepting()
	r = n.filters.setNetworks(r)
	if !n.modeChecked.Load() {
		return nil
	}
	n.fast.refill() // removes what the new networks no longer connect
	defer n.fast.refill()
	// Leftovers go first: the new rules would take them for members of the network that has their addresses.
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

// InvalidNetworks returns, by name, the networks for which SetNetworks would return ErrInvalid. It
// takes the rest.
func (n *Network) InvalidNetworks(all []NetworkSpec) map[string]error {
	_, invalid := checkNetworks(n.cfg, all)
	return invalid
}

// NetworkFault returns why Attach refuses the addresses of a network that SetNetworks was given; nil
// if it takes them. The other networks are not affected by such a fault.
func (n *Network) NetworkFault(prefix netip.Prefix) error {
	if err := n.links.faultAt(prefix.Addr()); err != nil {
		return err
	}
	if !n.filters.isolation.Load().active.names(prefix) {
		return errors.New("its isolation rules are not installed yet")
	}
	return nil
}

// faultAt returns why the kernel has refused the network of an address.
func (ls *endpointLinks) faultAt(a netip.Addr) error {
	if err := ls.filters.isolationFault(a); err != nil {
		return err
	}
	if failed := ls.node.gateway.unrouted.Load(); failed != nil {
		return (*failed)[ls.filters.networks.Load().of(a).Subnet]
	}
	return nil
}

// placementOf returns the network in which an endpoint with the address is attached. Of the named
// networks it knows those that the kernel isolates already.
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
