package networks

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/ipam"
)

func TestHasBroadcast(t *testing.T) {
	t.Parallel()
	for subnet, want := range map[string]bool{"10.77.0.0/29": false, "10.77.0.120/29": false, "10.77.0.248/29": true, "10.77.0.0/24": true} {
		n := Network{Network: ipam.Network{Name: "shop", ID: 7, Prefix: netip.MustParsePrefix("10.77.0.0/24")}}
		n.Subnet.Prefix = netip.MustParsePrefix(subnet)
		if got := n.hasBroadcast(); got != want {
			t.Errorf("%s: %t", subnet, got)
		}
	}
}
