package networks

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/ipam"
)

// Names are the networks that containers of this node may ask for. The first network is the
// first name.
func (m *Manager) Names() []string {
	p := m.plan.Load()
	out := []string{m.name}
	for _, n := range p.Networks {
		if !n.First() {
			out = append(out, n.Name)
		}
	}
	return out
}

// OutboundSubnets returns this node's subnets in the named networks that are not internal, by
// the newest plan that the node has heard or remembers.
func (m *Manager) OutboundSubnets() (subnets []netip.Prefix) {
	for _, n := range m.latest().others() {
		if !n.Access.Internal && n.Subnet.Prefix.IsValid() {
			subnets = append(subnets, n.Subnet.Prefix)
		}
	}
	return subnets
}

// Admits reports whether containers of a containerd namespace may use a network.
func (m *Manager) Admits(network, namespace string) bool {
	p := m.plan.Load()
	i := slices.IndexFunc(p.Networks, func(n Network) bool { return n.Name == network })
	return i < 0 || p.Networks[i].Access.Admits(namespace)
}

// Of returns the network besides the first that an address of this node is of.
func (m *Manager) Of(a netip.Addr) (Network, bool) {
	for _, o := range m.all() {
		if o.network.Subnet.Prefix.Contains(a) {
			return o.network, true
		}
	}
	return Network{}, false
}

// InForce waits until this node follows what the state said at an index, or ctx ends. It
// returns the index that it follows, and why it does not follow a later one. The index of the
// last change of a failed network is not in force.
func (m *Manager) InForce(ctx context.Context, index uint64) (uint64, error) {
	for {
		m.mu.Lock()
		at, problem, failed, moved := m.inForce, m.problem, m.failed, m.moved
		m.mu.Unlock()
		for _, n := range m.plan.Load().Networks {
			if err := failed[n.Name]; err != nil && n.Access.Changed == index && index > 0 {
				at, problem = min(at, index-1), networkFailure(n.Name, err)
			}
		}
		if at >= index {
			return at, nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return at, problem
		}
	}
}

// keepClaiming gets this node a subnet in each network in which it has none: it had joined
// before the network was full, or a restored state does not know of it.
func (m *Manager) keepClaiming(ctx context.Context) {
	for ctx.Err() == nil {
		if m.cfg.Cluster.CaughtUp() && m.cfg.Cluster.Barred() == nil {
			for _, n := range m.latest().others() {
				if !n.Subnet.Prefix.IsValid() {
					m.claim(ctx, n)
				}
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(claimPause):
		}
	}
}

// claim asks for a subnet of a network. None is handed out during a reclaim.
func (m *Manager) claim(ctx context.Context, n Network) {
	ctx, cancel := context.WithTimeout(ctx, claimWait)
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
