package netsetup

import (
	"fmt"
	"net/netip"

	"stellar.io/stellar/ipam"
)

// home is where an address of this node belongs, and what follows for its endpoint.
type home struct {
	subnet  netip.Prefix // this node's part of the network
	network netip.Prefix // what the container reaches by the endpoint, whatever other networks it has
	gateway netip.Addr
	apart   bool // the network is not the node's first
	routed  bool // the endpoint has a link of its own and is no port of the bridge
}

// home returns that of an address. Of the networks besides the first it knows those that
// the kernel keeps apart already.
func (n *Network) home(a netip.Addr) (home, error) {
	if n.cfg.Subnet.Contains(a) && a != n.cfg.Subnet.Addr() && a != n.cfg.Gateway {
		return home{subnet: n.cfg.Subnet, network: n.cfg.Network, gateway: n.cfg.Gateway, routed: n.cfg.Mode == ipam.ModeRouted}, nil
	}
	if err := n.realmFault(a); err != nil {
		return home{}, fmt.Errorf("the network of %s has failed on this node: %w", a, err)
	}
	if w, ok := n.built.Load().of(a); ok && w.Subnet.Contains(a) && a != w.Subnet.Addr() {
		return home{subnet: w.Subnet, network: w.Prefix, gateway: RoutedGateway, apart: true, routed: true}, nil
	}
	return home{}, fmt.Errorf("%w: address %s in subnet %s", ErrInvalid, a, n.cfg.Subnet)
}
