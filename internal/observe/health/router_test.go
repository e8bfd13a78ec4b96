package health

import (
	"slices"
	"testing"
	"testing/fstest"

	"stellar.io/stellar/routes"
)

// TestNotForwarding: only interfaces that lead to nodes are to forward, not the whole machine.
func TestNotForwarding(t *testing.T) {
	t.Parallel()
	conf := fstest.MapFS{"eth0/forwarding": {Data: []byte("1\n")}, "eth1.7/forwarding": {Data: []byte("0\n")}, "wan/forwarding": {Data: []byte("0\n")}}
	var list []routes.Status
	for _, device := range []string{"eth1.7", "eth0", "eth1.7", ""} {
		list = append(list, routes.Status{Route: routes.Route{Kind: routes.Via, Device: device}})
	}
	if got, want := notForwarding(list, conf), []string{"net.ipv4.conf.eth1/7.forwarding=1"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
