package networks

import (
	"context"
	"net/netip"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/ipam"
)

// IPv6 returns the prefix that this node is to have; zero: IPv6 is off.
func (m *Manager) IPv6() netip.Prefix { return m.plan.Load().IPv6 }

// setIPv6 passes a changed prefix to the kernel. Only a state that has caught up switches IPv6
// off: the saved plan may be lost. A failure holds back no network, and the Kernel retries it.
func (m *Manager) setIPv6(ctx context.Context, prefix netip.Prefix, caughtUp bool) {
	if m.ipv6 != nil && *m.ipv6 == prefix || !prefix.IsValid() && !caughtUp {
		return
	}
	m.ipv6 = &prefix
	if err := m.cfg.Kernel.SetIPv6(ctx, prefix); err != nil && ctx.Err() == nil {
		m.cfg.Logger.Warn("cannot switch IPv6, will retry", "prefix", ula.From(prefix), "err", err)
	}
}

// Await gives the nodes followWait to follow the state of an index.
func (b *Backend) Await(ctx context.Context, index uint64) {
	if p, err := b.Parts(); err == nil {
		b.late(ctx, p, index, followWait)
	}
}

// ipv6Subnets returns the IPv6 prefixes of a network; none while IPv6 is off.
func ipv6Subnets(s *ipam.State, n ipam.Network) (out []netip.Prefix) {
	if prefix := ula.From(s.IPv6()); prefix.IsValid() {
		for _, p := range n.Prefixes() {
			out = append(out, prefix.Subnet(p))
		}
	}
	return out
}
