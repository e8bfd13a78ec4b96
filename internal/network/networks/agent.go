package networks

import (
	"context"
	"net/netip"
	"slices"
)

// Names returns the networks that containers of this node may ask for, the default network first.
func (m *Manager) Names() []string {
	out := []string{m.allocators()[0].network.Name}
	for _, n := range m.plan.Load().named() {
		out = append(out, n.Name)
	}
	return out
}

// OutboundSubnets returns this node's subnets in all non-internal networks, according to the latest plan.
func (m *Manager) OutboundSubnets() (subnets []netip.Prefix) {
	for _, n := range m.latest().named() {
		if !n.Access.Internal && n.Subnet.Prefix.IsValid() {
			subnets = append(subnets, n.Subnet.Prefix)
		}
	}
	return append(subnets, m.allocators()[0].network.Subnet.Prefix)
}

// Admits reports whether containers of a containerd namespace may use a network.
func (m *Manager) Admits(network, namespace string) bool {
	p := m.plan.Load()
	i := slices.IndexFunc(p.Networks, func(n Network) bool { return n.Name == network })
	return i < 0 || p.Networks[i].admits(namespace)
}

// Internal implements agent.InternalNetworks.
func (m *Manager) Internal(network string) bool {
	return slices.ContainsFunc(m.plan.Load().Networks, func(n Network) bool { return n.Name == network && n.Access.Internal })
}

// HasInternal reports whether any network is internal.
func (m *Manager) HasInternal() bool {
	return slices.ContainsFunc(m.plan.Load().Networks, func(n Network) bool { return n.Access.Internal })
}

// Fingerprints returns a string for each network, which the agent compares to detect changes; see Plan.fingerprints.
// Networks that have failed on this node are omitted.
func (m *Manager) Fingerprints() map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.plan.Load().without(m.failed).fingerprints()
}

// InForce blocks until the network change with the given Raft index has taken effect on this node, or until ctx ends.
// It returns the index applied so far. If that index is lower than requested, the error gives the reason, if one is
// known.
//
// If this node fails to set up the changed network, the change does not count as applied. InForce then keeps waiting,
// even though the other networks are up to date.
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
