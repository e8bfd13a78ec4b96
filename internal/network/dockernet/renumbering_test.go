package dockernet

import (
	"net/netip"
	"testing"
)

func TestRenumbering(t *testing.T) {
	t.Parallel()
	plain := func(name, subnet string) network {
		n := defaultNetwork(name)
		n.ID, n.IPAM.Config = "0123456789abcdef", []pool{{Subnet: subnet}}
		return n
	}
	original := plain("shop", "172.18.0.0/16")
	assigned := StellarNetwork{Subnet: netip.MustParsePrefix("10.79.240.0/24"), Prefix: netip.MustParsePrefix("10.79.240.0/20")}
	for _, tt := range []struct {
		name             string
		old              network
		stellar          StellarNetwork
		host             host
		wantOld, wantNew string
		wantShared       bool
	}{
		{"a conversion", original, assigned, host{networks: map[string]network{"shop": original}}, "172.18.0.0/16", "10.79.240.0/20", false},
		{"the subnet is used again", original, assigned, host{networks: map[string]network{"next": plain("next", "172.18.0.0/16")}}, "172.18.0.0/16", "10.79.240.0/20", true},
		{"no original", network{}, assigned, host{}, "172.16.0.0/12", "10.79.240.0/20", true},
		{"the user's pool", network{}, assigned, host{info: daemonInfo{DefaultAddressPools: []addressPool{{"10.200.0.0/16", 24}}}}, "10.200.0.0/16", "10.79.240.0/20", true},
	} {
		got := renumbering(tt.old, defaultNetwork("shop").managedFor(tt.stellar), tt.host)
		if got.Old.Subnet.String() != tt.wantOld || got.New.Subnet.String() != tt.wantNew || got.OldIsShared != tt.wantShared {
			t.Errorf("%s: %+v", tt.name, got)
		}
	}
	if bridge := original.segment().Bridge; bridge != "br-0123456789ab" {
		t.Errorf("the original's bridge is %s", bridge)
	}
}
