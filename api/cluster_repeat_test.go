package api

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
)

func TestCheckRepeat(t *testing.T) {
	t.Parallel()
	prefix := netip.MustParsePrefix
	plain := Cluster{Network: DefaultClusterNetwork, Subnet: prefix("172.16.4.0/22"), AllowFrom: ipam.AllowNone}
	custom := Cluster{Network: prefix("10.64.0.0/12"), Subnet: prefix("10.64.0.0/22"), AllowFrom: ipam.AllowPrivate, IPv6Prefix: prefix("fd00:a::/96")}
	for _, tt := range []struct {
		name    string
		spec    ClusterSpec
		cluster Cluster
		want    string // part of the conflict's message; empty: a repetition
	}{
		{"defaults", ClusterSpec{}, plain, ""},
		{"auto, and settings that changed later", ClusterSpec{AutoNetwork: true}, custom, ""},
		{"all values", ClusterSpec{Network: custom.Network, SubnetPrefix: 22, AllowFrom: ipam.AllowPrivate, IPv6: true, IPv6Prefix: custom.IPv6Prefix}, custom, ""},
		{"random IPv6 prefix", ClusterSpec{AutoNetwork: true, IPv6: true}, custom, ""},
		{"default range", ClusterSpec{}, custom, "range 10.64.0.0/12, not 172.16.0.0/12"},
		{"other range", ClusterSpec{Network: custom.Network}, plain, "range 172.16.0.0/12, not 10.64.0.0/12"},
		{"other subnets", ClusterSpec{AutoNetwork: true, SubnetPrefix: 24}, plain, "/22, not /24"},
		{"other sources", ClusterSpec{AllowFrom: ipam.AllowAny}, plain, "--allow-from none, not any"},
		{"IPv6", ClusterSpec{IPv6: true}, plain, "IPv6 switched off"},
		{"other IPv6 prefix", ClusterSpec{AutoNetwork: true, IPv6: true, IPv6Prefix: prefix("fd00:b::/96")}, custom, "fd00:a::/96, not fd00:b::/96"},
	} {
		err := tt.spec.CheckRepeat(tt.cluster)
		if tt.want == "" {
			if err != nil {
				t.Errorf("%s: %v", tt.name, err)
			}
			continue
		}
		isConflict := CodeOf(err) == CodeConflict && errors.Is(err, ipam.ErrAlreadyInitialized)
		if !isConflict || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want a conflict with %q", tt.name, err, tt.want)
		}
	}
}
