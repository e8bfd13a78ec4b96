package ipam

import (
	"fmt"
	"net/netip"
)

// IPv6Level is the Level that introduced IPv6.
const IPv6Level = 3

// These settings configure IPv6. Only SetIPv6 changes them. If the generic Set command accepted these keys, the
// replicas would diverge, because older versions of Stellar would reject the same log entry.
const (
	settingIPv6       = "ipv6" // ipv6On, or absent
	settingIPv6Prefix = "ipv6-prefix"

	ipv6On = "on"
)

// IPv6 returns the prefix from which containers get IPv6 addresses, or the zero prefix if IPv6 is disabled.
func (s *State) IPv6() netip.Prefix {
	if s.Setting(settingIPv6) == "" {
		return netip.Prefix{}
	}
	return s.IPv6Prefix()
}

// IPv6Prefix returns the cluster's unique local /96, even while IPv6 is disabled. The result is zero if no prefix was ever set.
func (s *State) IPv6Prefix() netip.Prefix {
	p, _ := netip.ParsePrefix(s.Setting(settingIPv6Prefix)) // zero if absent
	return p
}

// SetIPv6 enables or disables IPv6, or changes its prefix. It fails with ErrInvalid if the prefix is not a unique local
// /96, or if IPv6 would be enabled without a prefix.
type SetIPv6 struct {
	On *bool // nil leaves the setting unchanged
	// Prefix is the cluster's new IPv6 prefix. It replaces an existing prefix only if On is nil.
	//
	// If On is non-nil, Prefix is just a default for a cluster that has none yet. A node can thus always send a random
	// prefix when it enables IPv6. Even if its view of the cluster is stale, it cannot renumber the containers by
	// accident.
	Prefix netip.Prefix
}

func (c SetIPv6) validate() error {
	if c.On != nil && !c.Prefix.IsValid() {
		return nil
	}
	return asInvalid(checkIPv6Prefix(c.Prefix))
}

func checkIPv6Prefix(p netip.Prefix) error {
	uniqueLocal := p.Addr().IsPrivate() && !p.Addr().Is4In6()
	if p.Bits() != 96 || p != p.Masked() || !uniqueLocal {
		return fmt.Errorf("the IPv6 prefix %s is no unique local /96", p)
	}
	return nil
}

func (c SetIPv6) apply(t *tx) Result {
	if t.cluster.ID == "" {
		return Result{Err: ErrNotInitialized}
	}
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	if c.Prefix.IsValid() && (c.On == nil || !t.IPv6Prefix().IsValid()) {
		t.putSetting(settingIPv6Prefix, c.Prefix.String())
	}
	switch {
	case c.On == nil:
	case !*c.On:
		t.putSetting(settingIPv6, "")
	case !t.IPv6Prefix().IsValid():
		return Result{Err: fmt.Errorf("%w: IPv6 needs a prefix", ErrInvalid)}
	default:
		t.putSetting(settingIPv6, ipv6On)
	}
	return Result{}
}

// checkIPv6Setting validates a stored IPv6 setting. An empty value means that the setting is absent.
func (t *tables) checkIPv6Setting(key, value string) error {
	switch p, _ := netip.ParsePrefix(value); {
	case value == "":
		return nil
	case t.cluster.Level < IPv6Level:
		return fmt.Errorf("%s at level %d", key, t.cluster.Level)
	case key == settingIPv6Prefix:
		return checkIPv6Prefix(p)
	case value != ipv6On:
		return fmt.Errorf("%s is %q or absent, not %q", key, ipv6On, value)
	}
	return nil
}
