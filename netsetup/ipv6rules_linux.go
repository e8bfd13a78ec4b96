package netsetup

import (
	"context"
	"errors"
	"net/netip"

	"stellar.io/stellar/internal/base/ula"
)

// syncRules makes all tables hold for rulesPrefix. No lock is held.
func (sw *ipv6Switch) syncRules(ctx context.Context) error {
	if err := sw.filters.keeper.SetIPv6(sw.v6.rulesPrefix()); err != nil {
		return err
	}
	err := errors.Join(sw.ports.publisher().RewriteIPv6(), sw.forwarding.sync(ctx), sw.iptables.sync(ctx))
	_, blocked := sw.filters.keeper.IPv6()
	return errors.Join(err, blocked)
}

// unmapped returns the IPv4 address of an address in the prefix, and any other as it is.
func unmapped(p ula.Prefix, a netip.Addr) netip.Addr {
	if v4, ok := p.IPv4(a); ok {
		return v4
	}
	return a
}
