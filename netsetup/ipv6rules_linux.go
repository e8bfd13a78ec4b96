package netsetup

import (
	"context"
	"errors"
	"net/netip"

	"stellar.io/stellar/internal/base/ula"
)

// syncRules regenerates the nftables and ip6tables rules for rulesPrefix. The caller must not hold syncMu.
func (sw *ipv6Switch) syncRules(ctx context.Context) error {
	if err := sw.filters.keeper.SetIPv6(sw.v6.rulesPrefix()); err != nil {
		return err
	}
	err := errors.Join(sw.ports.publisher().RewriteIPv6(), sw.forwarding.sync(ctx), sw.iptables.sync(ctx))
	_, blocked := sw.filters.keeper.IPv6()
	return errors.Join(err, blocked)
}

// unmapped converts an IPv6 address in p to its IPv4 address. It returns other addresses unchanged.
func unmapped(p ula.Prefix, a netip.Addr) netip.Addr {
	if v4, ok := p.IPv4(a); ok {
		return v4
	}
	return a
}
