package dockerstate

import (
	"context"
	"net/netip"
	"os"
)

// builtinPools returns the ranges from which dockerd takes its networks if default-address-pools is not configured.
func builtinPools() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16")}
}

// AddressPools returns the ranges from which dockerd takes its networks, or nil if the host has no Docker. It assumes the
// built-in pools if dockerd is stopped or does not answer, and it never starts dockerd.
func (a *API) AddressPools(ctx context.Context) []netip.Prefix {
	if _, err := os.Stat(a.socket); err != nil {
		return nil
	}
	var info struct {
		DefaultAddressPools []struct{ Base netip.Prefix }
	}
	if a.DaemonPID() == "" {
		return builtinPools()
	}
	if err := a.Get(ctx, "/info", "", &info); err != nil || len(info.DefaultAddressPools) == 0 {
		return builtinPools()
	}
	var pools []netip.Prefix
	for _, pool := range info.DefaultAddressPools {
		pools = append(pools, pool.Base)
	}
	return pools
}
