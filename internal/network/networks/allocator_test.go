package networks

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// TestAdoptInAllNetworks: each running endpoint is adopted by the allocator of its network, which
// also decides its gateway. An endpoint of no network does not stop the start.
func TestAdoptInAllNetworks(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, state: state(t, staging)}
	tests := []struct{ network, addr, gateway string }{
		{ipam.DefaultNetwork, "172.16.0.9", "172.16.0.1"},
		{"staging", "172.31.0.9", "169.254.1.1"},
	}
	for _, tt := range tests {
		c.endpoints = append(c.endpoints, netsetup.Endpoint{Owner: web(tt.network), Addr: netip.MustParseAddr(tt.addr)})
	}
	c.endpoints = append(c.endpoints, netsetup.Endpoint{Owner: web("stray"), Addr: netip.MustParseAddr("10.0.0.9")})
	m, stop := c.start(t.TempDir())
	defer stop()
	for _, tt := range tests {
		l, _ := m.Lookup(web(tt.network))
		if n := m.Of(l.Addr); l.Addr.String() != tt.addr || n.Name != tt.network || n.Gateway().String() != tt.gateway {
			t.Errorf("%s: lease %s in network %s with gateway %s", tt.network, l.Addr, n.Name, n.Gateway())
		}
	}
	if used, _ := m.InUse(); used != len(tests) {
		t.Errorf("%d addresses in use, want %d", used, len(tests))
	}
}
