package trace

import (
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/internal/network/external"
)

var lanAddress = netip.MustParseAddr("192.168.1.50")

// onLAN returns the response of a node that has lanAddress on a link, where the given devices answer.
func onLAN(node string, macs ...string) api.TraceSide {
	return LAN{Node: node, Address: lanAddress, Neighbour: lan.Neighbour{OnLink: true, MACs: macs}, Network: "proxy", Port: 5000}.Side()
}

func TestOtherLANs(t *testing.T) {
	t.Parallel()
	routed := LAN{Node: "server", Address: lanAddress}.Side()
	earlierRelease := api.TraceSide{Node: "old", Leave: []api.TraceHop{{What: whatHostFilter}}}
	for _, tt := range []struct {
		name, source string
		responses    []api.TraceSide
		want         string
	}{
		{"no LAN", "server", []api.TraceSide{routed, earlierRelease}, ""},
		{"one home has the device", "server", []api.TraceSide{onLAN("a"), onLAN("b", "1"), routed}, "b"},
		{"two nodes of one home", "server", []api.TraceSide{onLAN("a", "1"), onLAN("b", "1")}, "a"},
		{"two homes have a device", "server", []api.TraceSide{onLAN("a", "1"), onLAN("b", "2")}, "a b"},
		{"the device is off", "server", []api.TraceSide{onLAN("a"), onLAN("b")}, "a b"},
		{"the source has only the range", "a", []api.TraceSide{onLAN("a"), onLAN("b", "2")}, "b"},
		{"the source has a device too", "b", []api.TraceSide{onLAN("a", "1"), onLAN("b", "2")}, ""},
		{"the source's own device is off", "a", []api.TraceSide{onLAN("a"), onLAN("b")}, ""},
	} {
		var nodes []string
		for _, side := range OtherLANs(tt.source, tt.responses) {
			nodes = append(nodes, side.Node)
		}
		if got := strings.Join(nodes, " "); got != tt.want {
			t.Errorf("%s: got the nodes %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestLANFix(t *testing.T) {
	t.Parallel()
	port := external.Ports{{Protocol: unix.IPPROTO_TCP, First: 80, Last: 80}}
	services := []external.Service{
		{Name: "nas", Network: "proxy", Device: lanAddress, Ports: port},
		{Name: "home-host", Network: "proxy", Ports: port},
	}
	for _, tt := range []struct {
		name string
		in   LAN
		want string
	}{
		{"new", LAN{Network: "edge", Port: 81}, "on node Home: `stellar service add home-50 192.168.1.50 --network edge --port 81`"},
		{"no port", LAN{Network: "edge"}, "--network edge --port PORTS`"},
		{"existing", LAN{Network: "proxy", Port: 80}, "use the name nas "},
		{"existing, without a port", LAN{Network: "proxy"}, "use the name nas "},
		{"further port", LAN{Network: "proxy", Port: 81}, "`stellar service add nas 192.168.1.50 --network proxy --port 80,81`"},
		{"further program", LAN{Network: "proxy", Port: 81, Neighbour: lan.Neighbour{IsOwn: true}}, "`stellar service add home-host-2 host --network proxy --port 81`"},
	} {
		tt.in.Node, tt.in.Address, tt.in.Services = "Home", lanAddress, services
		if got := tt.in.Fix(); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q in it", tt.name, got, tt.want)
		}
	}
}

// traceWith returns a concluded trace to lanAddress.
func traceWith(hops ...api.TraceHop) api.Trace {
	t := api.Trace{From: api.TraceEnd{Node: "server"}, To: api.TraceEnd{Kind: api.TraceOutside, Address: lanAddress}}
	for _, h := range hops {
		t = withHop(t, h)
	}
	return t
}

var (
	openHop     = fine("up").hop("server", whatUplink, "eth0")
	droppedHop  = broken(cause.PacketsLost, "look for a firewall", "dropped").hop("server", WhatConnection, "5000")
	isolatedHop = broken(cause.NetworkApart, "stellar network allow a b", "isolated").hop("server", whatNetworks, "")
)

func TestOtherLANBlamesNoFirewall(t *testing.T) {
	t.Parallel()
	lost := traceWith(openHop, droppedHop)
	if !MayBeOtherLAN(lost) || !MayBeOtherLAN(traceWith(openHop)) {
		t.Error("a dropped or untested connection is not suspected")
	}
	if MayBeOtherLAN(traceWith(isolatedHop)) || MayBeOtherLAN(traceWith(fine("open").hop("server", WhatConnection, "5000"))) {
		t.Error("an isolated network or an open port is suspected")
	}
	lans := []api.TraceSide{onLAN("a", "1"), onLAN("b", "2")}
	got := WithOtherLANs(lost, lans, true)
	if got.Cause.Code != cause.OtherLAN || got.Cause.Hop != 2 || len(got.Further) > 0 {
		t.Errorf("got the causes %+v and %+v", got.Cause, got.Further)
	}
	if fix := got.Cause.Mend; !strings.HasPrefix(fix, "on node a: ") || !strings.Contains(fix, "; or on node b: ") {
		t.Errorf("the fix does not offer both homes: %s", fix)
	}
	if got := WithOtherLANs(traceWith(openHop), lans, false); got.Cause != nil || got.Hops[1].State != api.TraceWarn {
		t.Errorf("without a probe, got %+v", got)
	}
}

func TestExternalFaultReplacesConnectionHop(t *testing.T) {
	t.Parallel()
	lost := traceWith(openHop, droppedHop)
	if !ReachesLease(lost) || ReachesLease(traceWith(isolatedHop)) {
		t.Error("only a fault before the connection test keeps a trace from the lease")
	}
	silent := []cause.Finding{{Code: cause.DeviceSilent, Message: "off", Mend: "switch it on"}}
	if got := WithExternal(lost, ExternalSide("home", "nas", silent, "")); got.Cause.Code != cause.DeviceSilent || len(got.Further) > 0 {
		t.Errorf("with a silent device, got the causes %+v and %+v", got.Cause, got.Further)
	}
	if got := WithExternal(lost, ExternalSide("home", "nas", nil, "answers")); got.Cause.Code != cause.PacketsLost {
		t.Errorf("with a device that answers its node, got the cause %+v", got.Cause)
	}
}
