package netsetup

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/portforward"
)

// TestFailedReplyRoute makes the kernel reject the route for one forwarded port's replies.
// Connections to other forwarded ports must survive.
func TestFailedReplyRoute(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	web := b.attach("172.16.0.2")
	serve(t, web.in, "web", ":80")
	listener := portforward.Listener{Destination: portforward.Destination{Ports: publish.Range{Port: udp(8080, 80), Count: 1}, Addr: web.spec.Addr}}
	spec := portforward.Spec{Listeners: []portforward.Listener{listener}}
	if err := b.n.SetPortForwards(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	if _, err := call(b.lan.Outside.Do, "udp4", "", "192.0.2.1:8080"); err != nil {
		t.Fatal(err)
	}

	// The kernel refuses a broadcast address as the next hop of a route.
	via := netip.MustParseAddr("192.0.2.255")
	target := portforward.Target{
		Destination: portforward.Destination{Ports: publish.Range{Port: tcp(20000, 80), Count: 1}, Addr: web.spec.Addr},
		From:        []netip.Addr{netip.MustParseAddr("172.16.7.255")}, Via: via,
	}
	b.host.Run(t, "ip", "neigh", "replace", via.String(), "lladdr", "02:00:00:00:00:01", "dev", "eth0")
	spec.Targets = []portforward.Target{target}
	if err := b.n.SetPortForwards(t.Context(), spec); err == nil {
		t.Fatal("the kernel has accepted the route")
	}
	if flows := b.host.Run(t, "conntrack", "-L", "-p", "udp", "--orig-port-dst", "8080"); !strings.Contains(flows, "172.16.0.2") {
		t.Errorf("the other port's connection has ended: %s", flows)
	}
	if state := b.n.PortForwards(); state.Host.RouteError(state.Spec, target) == nil {
		t.Errorf("the target has no error: %+v", state)
	}
}
