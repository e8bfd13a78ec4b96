package node

import (
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/routes"
)

// ipv6InForce returns the IPv6 prefix that is active on this host, and whether setting up IPv6 has failed.
func (p *parts) ipv6InForce() reach.IPv6 {
	s := p.Net.IPv6()
	return reach.IPv6{Prefix: s.Prefix, Failed: !s.Prefix.IsValid() && (s.Disabled || s.Reason != "")}
}

// ipv6Changed is called when netsetup's IPv6 status has changed. It does not block.
func (p *parts) ipv6Changed() {
	if m := p.routesReady.Load(); m != nil {
		p.Ways.Changed()
		p.Ways.Republish()
		m.Changed()
	}
}

// linkBits is the prefix length of an IPv6 link. A route with a shorter prefix is an aggregate, and the cluster may use
// a free range within it.
const linkBits = 64

// refuseUsedIPv6 returns an error if prefix overlaps a network that this host uses, because Stellar's routes would
// divert that network's traffic.
func refuseUsedIPv6(prefix netip.Prefix) error {
	if !prefix.IsValid() {
		return nil
	}
	uses, err := routes.Overlaps(-1, prefix, "lo")
	if err != nil {
		return err
	}
	for _, u := range uses {
		if u.Prefix.Bits() >= linkBits && u.Device != "" {
			return api.Errorf(api.CodeConflict, "IPv6 prefix %s overlaps %s, which this host uses on %s", prefix, u.Prefix, u.Device).
				WithHint("choose a prefix that no network of yours uses; without one, the cluster picks a random one")
		}
	}
	return nil
}
