package trace

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx/fakehost"
)

func TestExitDeparture(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		uplink              []string
		nextHop, advertised string
		want                string
	}{
		{[]string{"10.19.0.5/16", "192.0.2.1/24"}, "192.0.2.254", "192.0.2.1", "leaves node server as 192.0.2.1"},
		{[]string{"192.0.2.1/32"}, "172.31.1.1", "192.0.2.1", "leaves node server as 192.0.2.1"},
		{[]string{"10.0.0.5/24"}, "10.0.0.1", "192.0.2.1", "leaves node server as 192.0.2.1, if its provider translates 10.0.0.5 to that address"},
		{[]string{"10.0.0.5/24"}, "10.0.0.1", "10.0.0.5", "leaves node server as 10.0.0.5, which a router translates"},
	} {
		h := fakehost.New()
		h.AddLink("eth0", "device", wrongMAC, c.uplink...)
		h.AddRoute("0.0.0.0/0 via " + c.nextHop + " dev eth0")
		f := &Facts{Node: "server", Remote: api.TraceEnd{Address: addr("198.51.100.1")}, Host: h.Snapshot}
		if got := (ExitRole{Advertised: netip.MustParseAddr(c.advertised)}).departure(f).detail; got != c.want {
			t.Errorf("with %v: got %q, want %q", c.uplink, got, c.want)
		}
	}
}

// The exit node is asked for its hops only if the packets reach the tunnel.
func TestPathToExit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		change         func(*Facts)
		code, exitNode string
	}{
		{"working", func(*Facts) {}, "", "server"},
		{"silent", func(f *Facts) { f.Exit.Probe.Code = cause.ExitSilent }, cause.ExitSilent, "server"},
		{"blocked", func(f *Facts) { f.Exit.Problem.Code = cause.Exit }, cause.Exit, ""},
		{"IPv6", func(f *Facts) { f.IPv6 = true }, cause.Exit, ""},
		{"without the tunnel", func(f *Facts) { f.Tunnel.Problem.Code = cause.UDPFiltered }, cause.UDPFiltered, ""},
	} {
		p := &path{f: healthy("a")}
		p.f.Exit, p.f.Tunnel = &Exit{Network: "mail", Node: "server"}, Tunnel{Device: "stellar-wg"}
		p.f.Remote = api.TraceEnd{Kind: api.TraceOutside, Address: addr("198.51.100.1")}
		onHost(p.f).AddLink("stellar-wg", "wireguard", wrongMAC)
		onHost(p.f).ReplaceRoute("0.0.0.0/0 dev stellar-wg")
		c.change(p.f)
		p.toExit()
		code := p.hops[len(p.hops)-1].Code
		if node := ExitNode(api.TraceSide{Leave: p.hops}); code != c.code || node != c.exitNode {
			t.Errorf("%s: got the cause %q and the exit node %q in %+v", c.name, code, node, p.hops)
		}
	}
}
