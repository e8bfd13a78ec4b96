package netsetup

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules"
)

// SetNodeAddresses sets the source addresses that the other nodes use in the tunnel. Each address lies in its node's
// subnet of the default network, but the rules treat it as a node address rather than a container address. If complete
// is false, addrs is added to the previous list instead of replacing it.
//
// Call SetNodeAddresses after Ensure. It is cheap when nothing changes. After an error, call it again.
func (n *Network) SetNodeAddresses(ctx context.Context, addrs []netip.Addr, complete bool) error {
	// Ignore addresses in this node's own subnet. They belong to containers or clients, even if outdated cluster state lists them.
	addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool { return !addr.Is4() || n.cfg.Subnet.Contains(addr) })
	err := n.updateRules(ctx, func(node *noderules.Node) {
		if !complete {
			addrs = append(addrs, node.NodeAddrs...)
		}
		slices.SortFunc(addrs, netip.Addr.Compare)
		node.NodeAddrs = slices.Compact(addrs)
	})
	if err != nil {
		return fmt.Errorf("set the addresses of %d nodes: %w", len(addrs), err)
	}
	return nil
}
