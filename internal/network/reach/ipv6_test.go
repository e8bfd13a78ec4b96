package reach

import (
	"strings"
	"testing"

	"stellar.io/stellar/routes"
)

func TestMeasuredIPv6Path(t *testing.T) {
	t.Parallel()
	type mtus = map[string]peerPath
	b, relay := map[string]bool{"b": true}, map[string]bool{"relay": true}
	for _, tt := range []struct {
		name       string
		ipv4, ipv6 routes.Path
		applied    mtus
		alive      map[string]bool
		mtu        int
		refusal    string
	}{
		{"probed", routes.Direct, routes.Tunnel, mtus{"b": {MTU: 1280}}, b, 1280, ""},
		{"too small", routes.Tunnel, routes.Tunnel, mtus{"b": {MTU: 1232}}, b, 0, "path MTU is 1232"},
		{"no handshake", routes.Direct, routes.Tunnel, nil, relay, 0, "handshake with node b"},
		{"relay", routes.Relay, routes.Relay, mtus{"b": {MTU: 1328}}, relay, 1328, ""},
		{"relay is down", routes.Relay, routes.Relay, nil, b, 0, "handshake with node relay"},
		{"relay for IPv6 alone", routes.Router, routes.Relay, nil, relay, 1280, ""},
		{"too small up to that relay", routes.Router, routes.Relay, mtus{"relay": {MTU: 1216}}, relay, 0, "path MTU is 1216"},
	} {
		k := ipv6Paths{relay: "relay", applied: tt.applied, alive: tt.alive}
		got := k.measured(routes.Peer{Node: "b", Path: tt.ipv4, IPv6: routes.IPv6Path{Path: tt.ipv6}})
		want := tt.ipv6
		if tt.refusal != "" {
			want = routes.NoPath
		}
		if got.Path != want || got.MTU != tt.mtu || !strings.Contains(got.Why, tt.refusal) {
			t.Errorf("%s: %+v", tt.name, got)
		}
	}
}
