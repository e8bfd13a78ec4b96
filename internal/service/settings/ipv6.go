package settings

import (
	"context"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/ipam"
)

// The values of api.SettingIPv6.
const ipv6On, ipv6Off = "on", "off"

// ipv6Settings returns the IPv6 on/off setting, and the prefix if there is one.
func ipv6Settings(s *ipam.State) []api.Setting {
	out := []api.Setting{{Key: api.SettingIPv6, Value: ipv6Off}}
	if s.IPv6().IsValid() {
		out[0].Value = ipv6On
	}
	if p := s.IPv6Prefix(); p.IsValid() {
		out = append(out, api.Setting{Key: api.SettingIPv6Prefix, Value: p.String()})
	}
	return out
}

// parseIPv6 returns the command for a change of api.SettingIPv6 or api.SettingIPv6Prefix.
func parseIPv6(s api.Setting) (ipam.SetIPv6, error) {
	switch {
	case s.Key == api.SettingIPv6Prefix:
		p, err := ula.Parse(s.Value)
		if err != nil {
			return ipam.SetIPv6{}, api.Errorf(api.CodeInvalid, "%w", err)
		}
		return ipam.SetIPv6{Prefix: p.Prefix()}, nil
	case s.Value == ipv6On:
		return ipam.SetIPv6{On: new(true), Prefix: ula.Random().Prefix()}, nil
	case s.Value == ipv6Off:
		return ipam.SetIPv6{On: new(false)}, nil
	}
	return ipam.SetIPv6{}, api.Errorf(api.CodeInvalid, "ipv6 is on or off, not %q", s.Value)
}

// setIPv6 turns IPv6 on or off, or changes its prefix. It then waits briefly for the nodes to apply the change.
func (a Backend) setIPv6(ctx context.Context, n Cluster, s api.Setting) error {
	c, err := parseIPv6(s)
	if err != nil {
		return err
	}
	var before, after netip.Prefix
	var index uint64
	n.View(func(s *ipam.State) { before, index = s.IPv6(), s.Index() })
	if c.On == nil {
		if err := a.RefuseUsed(c.Prefix); err != nil {
			return err
		}
	}
	if err := n.Propose(ctx, c); err != nil {
		return err
	}
	n.View(func(s *ipam.State) { after = s.IPv6() })
	if after != before {
		a.Await(ctx, index+1)
	}
	return nil
}
