package netsetup

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules"
)

// BlockPlainFrom drops packets from the subnets unless they arrive through the tunnel. It replaces the
// previous list, even if an earlier process has set that list. It is cheap when nothing changes.
func (n *Network) BlockPlainFrom(subnets []netip.Prefix) error {
	n.fast.block(&n.fast.blocked.from, subnets)
	if err := n.updateRules(context.Background(), func(node *noderules.Node) { node.TunnelFrom = sortedPrefixes(subnets) }); err != nil {
		return fmt.Errorf("block plain packets from %d subnets: %w", len(subnets), err)
	}
	return nil
}

// BlockPlainTo drops packets to the subnets unless they leave through the tunnel. It replaces the
// previous list. Call it after Ensure.
func (n *Network) BlockPlainTo(subnets []netip.Prefix) error {
	n.fast.block(&n.fast.blocked.to, subnets)
	if err := n.updateRules(context.Background(), func(node *noderules.Node) { node.TunnelTo = sortedPrefixes(subnets) }); err != nil {
		return fmt.Errorf("block plain packets to %d subnets: %w", len(subnets), err)
	}
	return nil
}

func sortedPrefixes(prefixes []netip.Prefix) []netip.Prefix {
	return slices.SortedFunc(slices.Values(prefixes), netip.Prefix.Compare)
}
