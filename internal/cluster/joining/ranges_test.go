package joining

import (
	"fmt"
	"net/netip"
	"testing"

	"stellar.io/stellar/api/peerapi"
)

func TestWithout(t *testing.T) {
	t.Parallel()
	prefix := netip.MustParsePrefix
	for _, tt := range []struct {
		p     string
		taken []netip.Prefix
		want  string
	}{
		{"172.18.0.0/16", nil, "[172.18.0.0/16]"},
		{"172.18.0.0/20", []netip.Prefix{prefix("172.18.4.0/22")}, "[172.18.0.0/22 172.18.8.0/21]"},
		{"172.18.0.0/21", []netip.Prefix{prefix("172.18.0.0/22"), prefix("172.18.4.0/22")}, "[]"},
		{"172.18.4.0/22", []netip.Prefix{prefix("172.18.4.0/22")}, "[]"},
	} {
		if got := fmt.Sprint(without(prefix(tt.p), tt.taken, 22)); got != tt.want {
			t.Errorf("%s without %v: %s, want %s", tt.p, tt.taken, got, tt.want)
		}
	}
}

// TestRefuseInUse: an address of the network that the host reaches by its default route
// alone keeps it out.
func TestRefuseInUse(t *testing.T) {
	t.Parallel()
	network := netip.MustParsePrefix("172.16.0.0/12")
	r := peerapi.JoinRequest{Name: "b", InUse: []peerapi.InUse{{Addr: netip.MustParseAddr("10.1.1.1")}, {Addr: netip.MustParseAddr("172.20.1.5"), How: "an SSH session", Keep: "ip route add 172.20.1.0/24 via 192.0.2.254"}}}
	if err := refuseInUse(r, network); err == nil {
		t.Error("let in")
	}
	r.HostRanges = []netip.Prefix{netip.MustParsePrefix("172.20.1.0/24")}
	if err := refuseInUse(r, network); err != nil {
		t.Errorf("with a route of its own: %v", err)
	}
}
