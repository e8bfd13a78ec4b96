package portforward

import (
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/internal/base/publish"
)

func prefixes(texts ...string) (out []netip.Prefix) {
	for _, text := range texts {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

func TestOutsideSources(t *testing.T) {
	t.Parallel()
	h := Host{Cluster: prefixes("172.16.0.0/12", "10.77.0.0/29"), LAN: prefixes("192.168.1.0/24", "172.17.0.0/16", "203.0.113.9/32")}
	sources, excluded := h.OutsideSources(), slices.Concat(h.Cluster, h.LAN)
	if sources[0].Addr() != netip.IPv4Unspecified() {
		t.Errorf("the first prefix is %s, but the tunnel recognises them by 0.0.0.0", sources[0])
	}
	for _, p := range excluded {
		for _, a := range []netip.Addr{p.Addr().Prev(), p.Addr(), TransitAddress(p), TransitAddress(p).Next()} {
			has := func(p netip.Prefix) bool { return p.Contains(a) }
			if slices.ContainsFunc(sources, has) == slices.ContainsFunc(excluded, has) {
				t.Errorf("%s is in both lists or in neither", a)
			}
		}
	}
}

func TestReplyRoutes(t *testing.T) {
	t.Parallel()
	h := Host{Tunnel: NextHop{Link: "wg", Index: 3}}
	var s Spec
	for i := range byte(MaxListeners + 1) {
		s.Targets = append(s.Targets, Target{From: []netip.Addr{netip.AddrFrom4([4]byte{172, 16, 4*i + 3, 255})}})
	}
	routes := ReplyRoutes(s, h)
	if len(routes) != MaxListeners || h.Reaches(s, s.Targets[MaxListeners]) {
		t.Fatalf("%d listeners have %d routes", len(s.Targets), len(routes))
	}
	for i, r := range routes {
		if r.Table != firstTable+uint32(i) || r.Label >= publish.TargetLabel {
			t.Errorf("route %d is %+v", i, r)
		}
	}
	via := netip.MustParseAddr("192.168.1.11")
	moved := Spec{Targets: []Target{{From: s.Targets[0].From, Via: via}}}
	h.NextHops = map[netip.Addr]NextHop{via: {Link: "eth0", Index: 2, Ethernet: true}}
	if h.Reaches(moved, moved.Targets[0]) {
		t.Error("a listener on a link is admitted without its MAC address")
	}
	h.NextHops[via] = NextHop{Link: "eth0", Index: 2, Ethernet: true, MAC: []byte{2, 0, 0, 0, 0, 1}}
	if before, after := ReplyRoutesByListener(s, h)[s.Targets[0].From[0]], ReplyRoutes(moved, h)[0]; before.Label != after.Label {
		t.Errorf("another path changes the label of open connections from %d to %d", before.Label, after.Label)
	}
}
