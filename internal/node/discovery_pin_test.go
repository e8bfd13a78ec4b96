package node

import (
	"net/netip"
	"reflect"
	"testing"

	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/network/dns/control"
)

// TestPinsByClient has a pin of an earlier release, and a proxy with a second bridge port in a network without discovery.
func TestPinsByClient(t *testing.T) {
	t.Parallel()
	proxy, app, old := netip.MustParseAddr("172.18.0.2"), netip.MustParseAddr("172.18.0.3"), netip.MustParseAddr("172.18.0.4")
	var pins []noderules.DiscoveryPin
	for _, client := range []string{"veth-proxy", "veth-proxy-2"} {
		pins = append(pins,
			noderules.DiscoveryPin{Client: client, Addr: proxy, Port: "veth-proxy", Container: "proxy"},
			noderules.DiscoveryPin{Client: client, Addr: app, Port: "veth-app", Container: "app"},
			noderules.DiscoveryPin{Client: client, Addr: old, Port: "veth-old"})
	}
	want := map[string][]control.Pin{"proxy": {{Addr: proxy, Container: "proxy"}, {Addr: app, Container: "app"}}}
	if got := pinsByClient(pins); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
