package networks

import (
	"context"
	"net/netip"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/ipam"
)

// IPv6 returns the IPv6 prefix in this node's plan, or the zero prefix if IPv6 is off.
func (m *Manager) IPv6() netip.Prefix { return m.plan.Load().IPv6 }

// setIPv6 applies a changed IPv6 prefix to the kernel. It disables IPv6 only once the replica has caught up, because until
// then a missing prefix may just mean that the saved plan was lost. Errors are only logged, because the Kernel retries by
// itself.
func (m *Manager) setIPv6(ctx context.Context, prefix netip.Prefix, caughtUp bool) {
	unchanged := m.ipv6 != nil && *m.ipv6 == prefix
	tooEarlyToDisable := !prefix.IsValid() && !caughtUp
	if unchanged || tooEarlyToDisable {
		return
	}
	m.ipv6 = &prefix
	if err := m.cfg.Kernel.SetIPv6(ctx, prefix); err != nil && ctx.Err() == nil {
		m.cfg.Logger.Warn("cannot switch IPv6, will retry", "prefix", ula.From(prefix), "err", err)
	}
}

// Await waits up to followWait for all nodes to apply the given Raft index.
func (b *Backend) Await(ctx context.Context, index uint64) {
	if p, err := b.Parts(); err == nil {
		b.late(ctx, p, index, followWait)
	}
}

// ipv6Subnets returns the IPv6 prefixes of a network, or nil if IPv6 is off.
func ipv6Subnets(s *ipam.State, n ipam.Network) (out []netip.Prefix) {
	if prefix := ula.From(s.IPv6()); prefix.IsValid() {
		for _, p := range n.Prefixes() {
			out = append(out, prefix.Subnet(p))
		}
	}
	return out
}
