package netsetup

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules"
)

// SetNodeAddresses names the addresses that the other nodes have in their own subnets, from which they send through the
// tunnel. The rules treat them like any other address of a node, although they lie in the default network. If complete
// is false, the previous addresses are kept too.
//
// Call it after Ensure. It is cheap when nothing changes. After an error, call it again.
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
