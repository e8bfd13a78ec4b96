package networks

import (
	"context"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// claimInterval is the time between two attempts to get a subnet.
	claimInterval = 5 * time.Second
	claimTimeout  = 3 * time.Second
)

// keepClaiming gets this node a subnet in each network in which it has none: the network was full
// when the node joined, or a restored state does not know of the node's subnet. The subnet that
// Start is given was claimed in the entry that registered the node.
func (m *Manager) keepClaiming(ctx context.Context) {
	for ok := ctx.Err() == nil; ok; ok = chans.Sleep(ctx, claimInterval) {
		if !m.cfg.Cluster.CaughtUp() || m.cfg.Cluster.Barred() != nil {
			continue
		}
		for _, n := range m.latest().Networks {
			if !n.Subnet.Prefix.IsValid() && m.byNetwork(n.Name) == nil {
				m.claim(ctx, n)
			}
		}
	}
}

// claim asks for a subnet of a network. None is handed out during a reclaim.
func (m *Manager) claim(ctx context.Context, n Network) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	available := false
	m.cfg.Cluster.View(func(s *ipam.State) { available = s.SubnetAvailable(n.Name) })
	if !available { // each refusal would be an entry in the log
		return
	}
	if err := m.cfg.Cluster.Propose(ctx, ipam.ClaimSubnet{Node: m.cfg.Node, Network: n.Name}); err != nil {
		m.cfg.Logger.Debug("no subnet in a network yet", "network", n.Name, "err", err)
	}
}
