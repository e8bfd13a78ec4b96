package forwards

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/routes"
)

func TestProbeSource(t *testing.T) {
	t.Parallel()
	public, private := netip.MustParseAddr("198.51.100.13"), netip.MustParseAddr("192.168.1.13")
	for _, tt := range []struct {
		name       string
		link, want netip.Addr
		targetLAN  string
		path       routes.Path
	}{
		{"a plain path", private, private, "rack", routes.Direct},
		{"a public address through the tunnel", public, public, "home", routes.Tunnel},
		{"a private address through the tunnel", private, netip.Addr{}, "home", routes.Tunnel},
		{"an encrypted path within one LAN", public, netip.Addr{}, "rack", routes.Tunnel},
	} {
		r := Route{Path: tt.path, Machine: Machine{Side: routes.Side{LAN: tt.targetLAN}}}
		if got := r.ProbeSource(Machine{Link: tt.link, Side: routes.Side{LAN: "rack"}}); got != tt.want {
			t.Errorf("%s: the source is %v, want %v", tt.name, got, tt.want)
		}
	}
}
