package netsetup

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules"
)

// SetNodeAddresses names the addresses in the other nodes' subnets that do not belong to containers. nodes are the
// nodes' own addresses, and clients are those of their WireGuard clients. If complete is false, the addresses are added
// to the previous lists instead of replacing them.
//
// Call SetNodeAddresses after Ensure. It is cheap when nothing changes. After an error, call it again.
func (n *Network) SetNodeAddresses(ctx context.Context, nodes, clients []netip.Addr, complete bool) error {
	updated := func(previous, addrs []netip.Addr) []netip.Addr {
		// Ignore addresses in this node's own subnet, even if outdated cluster state lists them.
		addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool { return !addr.Is4() || n.cfg.Subnet.Contains(addr) })
		if !complete {
			addrs = append(addrs, previous...)
		}
		slices.SortFunc(addrs, netip.Addr.Compare)
		return slices.Compact(addrs)
	}
	err := n.updateRules(ctx, func(node *noderules.Node) {
		node.NodeAddrs, node.OtherClients = updated(node.NodeAddrs, nodes), updated(node.OtherClients, clients)
	})
	if err != nil {
		return fmt.Errorf("set the addresses of %d nodes: %w", len(nodes), err)
	}
	return nil
}
