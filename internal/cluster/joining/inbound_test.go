package joining

import (
	"net/netip"
	"testing"
)

func TestExpectsInbound(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		own, advertise, server string
		want                   bool
	}{
		{"192.168.1.12", "", "192.0.2.1:9640", false},
		{"100.70.0.2", "", "vps.example.com:9640", false},
		{"192.168.1.12", "home.example.com", "192.0.2.1:9640", true},
		{"192.168.1.12", "", "192.168.1.2:9640", true},
		{"203.0.113.5", "", "192.0.2.1:9640", true},
	} {
		if got := expectsInbound(netip.MustParseAddr(tt.own), tt.advertise, tt.server); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}
