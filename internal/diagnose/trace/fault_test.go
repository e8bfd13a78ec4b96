package trace

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/routes"
)

// faults are ways to break each kind of hop, and the one right cause.
var faults = []struct {
	name string
	code string // of the cause; "": none is named
	t    func() api.Trace
}{
	{"endpoint rejected", cause.Endpoint, there(func(f *Facts) {
		f.Endpoint = Endpoint{Known: true, State: "rejected", Reason: "host network", RejectCode: "host-network"}
	})},
	{"endpoint gone", cause.Endpoint, there(func(f *Facts) { f.Endpoint, f.Container, f.ContainerErr = Endpoint{}, nil, "gone" })},
	{"container not entered", "", there(func(f *Facts) { f.Container, f.ContainerErr = nil, "no process" })},
	{"container interface missing", cause.ContainerLinkDown, there(func(f *Facts) { inside(f).DelLink("eth0") })},
	{"container interface down", cause.ContainerLinkDown, there(func(f *Facts) {
		inside(f).SetDown("eth0")
		onHost(f).LoseCarrier("vetha1")
	})},
	{"container address", cause.ContainerAddress, there(func(f *Facts) { inside(f).FlushAddrs("eth0") })},
	{"container hardware address", cause.ContainerMAC, there(func(f *Facts) { inside(f).SetMAC("eth0", wrongMAC) })},
	{"container hardware address at the peer", cause.ContainerMAC, far(func(f *Facts) { inside(f).SetMAC("eth0", wrongMAC) })},
	{"container hardware address, which is not known", "", there(func(f *Facts) { f.MAC = "" })},
	{"container tc", cause.TCDrop, there(func(f *Facts) {
		f.Container.TC = map[string][]host.TCFilter{"eth0": {{Side: "egress", Priority: 1, Kind: "matchall", DropsAll: true}}}
	})},
	{"container route", cause.ContainerRoute, there(func(f *Facts) { inside(f).DelRoute("0.0.0.0/0") })},
	{"container route elsewhere", cause.ContainerRoute, there(func(f *Facts) {
		inside(f).AddLink("eth1", "veth", wrongMAC, "10.0.0.2/24")
		inside(f).ReplaceRoute("0.0.0.0/0 via 10.0.0.1 dev eth1")
	})},
	{"container route elsewhere, to an isolated network", cause.NetworkApart, there(func(f *Facts) {
		inside(f).AddLink("eth1", "veth", wrongMAC, "10.0.0.2/24")
		inside(f).ReplaceRoute("0.0.0.0/0 via 10.0.0.1 dev eth1")
		f.Isolation = Policy{Rule: "networks front and back are isolated", Fix: cause.Fix{Text: "stellar network allow front back"}}
	})},
	{"container filter", cause.ContainerFilter, there(func(f *Facts) { f.Container.Filters = dropping("inet", "output") })},
	{"container filter on the way in", cause.ContainerFilter, far(func(f *Facts) { f.Container.Filters = dropping("ip", "input") })},
	{"container neighbour", cause.ContainerNeighbour, there(func(f *Facts) {
		inside(f).SetNeighbour("eth0", "172.16.0.1", wrongMAC, unix.NUD_PERMANENT)
	})},
	{"host end missing", cause.HostLinkDown, there(func(f *Facts) { onHost(f).DelLink("vetha1") })},
	{"host end down", cause.HostLinkDown, there(func(f *Facts) {
		onHost(f).SetDown("vetha1")
		inside(f).LoseCarrier("eth0")
	})},
	{"host end out of the bridge", cause.HostLinkBridge, there(func(f *Facts) { onHost(f).Dev("vetha1").MasterIndex = 0 })},
	{"host end blocked", cause.HostLinkBridge, there(func(f *Facts) { onHost(f).Dev("vetha1").Forwarding = false })},
	{"host end tc", cause.TCDrop, there(func(f *Facts) {
		f.Host.TC = map[string][]host.TCFilter{"vetha1": {{Side: "ingress", Priority: 49152, Kind: "bpf", DropsAll: true}}}
	})},
	{"a program of tc that cannot be judged", "", there(func(f *Facts) {
		f.Host.TC = map[string][]host.TCFilter{"vetha1": {{Side: "ingress", Priority: 1, Kind: "bpf", Name: "cil_from", MayDrop: true}}}
	})},
	{"bridge missing", cause.BridgeMissing, there(func(f *Facts) { onHost(f).DelLink("stellar0") })},
	{"bridge down", cause.BridgeDown, there(func(f *Facts) { onHost(f).Dev("stellar0").Flags = 0 })},
	{"bridge without the gateway", cause.BridgeDown, there(func(f *Facts) { f.Host.Addrs = f.Host.Addrs[:1] })},
	{"bridge table", cause.FDB, far(func(f *Facts) {
		onHost(f).AddLink("vethb9", "veth", wrongMAC)
		onHost(f).SetMaster("vethb9", "stellar0")
		onHost(f).SetFDB(f.MAC, "vethb9")
	})},
	{"bridge filter", cause.BridgeDrop, there(func(f *Facts) { f.Host.Filters.Append(dropping("bridge", "input")) })},
	{"bridge filter on the way in", cause.BridgeDrop, far(func(f *Facts) { f.Host.Filters.Append(dropping("bridge", "output")) })},
	{"forwarding", cause.Forwarding, there(func(f *Facts) {
		onHost(f).Dev("stellar0").IPv4[nlx.ConfForwarding] = 0
	})},
	{"forwarding on the way in", cause.Forwarding, far(func(f *Facts) {
		onHost(f).Dev("eth0").IPv4[nlx.ConfForwarding] = 0
	})},
	{"route missing", cause.RouteMissing, there(func(f *Facts) { onHost(f).DelRoute("172.16.4.0/22") })},
	{"route to a former address", cause.RouteMissing, there(func(f *Facts) {
		onHost(f).ReplaceRoute("172.16.4.0/22 via 192.0.2.7 dev eth0 proto stellar")
	})},
	{"route of somebody else", cause.RouteForeign, there(func(f *Facts) {
		onHost(f).AddRoute("172.16.4.0/24 via 192.0.2.254 dev eth0")
		setRouteState(f, routes.Conflict, "partly overridden by 172.16.4.0/24 via 192.0.2.254 dev eth0")
	})},
	{"blackhole of somebody else", cause.RouteForeign, there(func(f *Facts) {
		onHost(f).AddRoute("172.16.4.0/24 type blackhole")
		setRouteState(f, routes.Conflict, "partly overridden by blackhole 172.16.4.0/24")
	})},
	{"another link has a part of the peer's subnet", cause.RangeOverlap, there(func(f *Facts) {
		onHost(f).AddLink("corp0", "device", wrongMAC, "172.16.4.9/24")
		setRouteState(f, routes.Conflict, "partly overridden by 172.16.4.0/24 dev corp0")
	})},
	{"another table leads to the same next hop", "", there(func(f *Facts) {
		onHost(f).AddRoute("172.16.4.0/22 via 192.0.2.2 dev eth0 table 7")
		onHost(f).AddRule(100, 7)
	})},
	{"masquerading that cannot be read", "", func() api.Trace {
		return wayOut(func(f *Facts) { f.Host.Filters = firewall.Ruleset{Doubts: []string{"nft is not installed"}} })
	}},
	{"policy rule", cause.RouteRule, there(func(f *Facts) {
		onHost(f).AddLink("vpn0", "tuntap", wrongMAC)
		onHost(f).AddRoute("0.0.0.0/0 via 10.99.0.1 dev vpn0 table 51820")
		onHost(f).AddRuleFrom(90, "172.16.0.0/22", 51820)
		onHost(f).AddRule(100, 7)
	})},
	{"policy rule that refuses", cause.RouteRule, there(func(f *Facts) {
		onHost(f).AddRoute("0.0.0.0/0 type unreachable table 100")
		onHost(f).AddRuleFrom(100, "172.16.0.0/22", 100)
	})},
	{"not adjacent", cause.NotAdjacent, there(func(f *Facts) {
		onHost(f).DelRoute("172.16.4.0/22")
		setRouteState(f, routes.NotAdjacent, "192.0.2.2 is behind the router 192.0.2.254 on eth0")
	})},
	{"source refused", cause.RPFilter, there(func(f *Facts) {
		onHost(f).Dev("stellar0").IPv4[nlx.ConfRPFilter] = 1
		onHost(f).AddRoute("172.16.0.2/32 dev eth0")
	})},
	{"policy rule to a blackhole", cause.RouteRule, there(func(f *Facts) {
		onHost(f).AddRoute("172.16.4.0/22 type blackhole table 100")
		onHost(f).AddRule(100, 100)
	})},
	{"reverse path filter, another interface answers", cause.RPFilter, far(func(f *Facts) {
		replyByOtherLink(f)
		onHost(f).Dev("corp0").IPv4[nlx.ConfForwarding] = 0
		f.ArrivalMAC = "52:54:00:00:00:b9"
	})},
	{"forward filter", cause.ForwardDrop, there(func(f *Facts) { f.Host.Filters.Append(dropping("inet", "forward")) })},
	{"forward filter at the peer", cause.ForwardDrop, far(func(f *Facts) { f.Host.Filters.Append(dropping("ip", "forward")) })},
	{"forward filter that cannot be judged", "", there(func(f *Facts) {
		f.Host.Filters.Append(firewall.ParseIptables("iptables-nft", "*filter\n:FORWARD ACCEPT [0:0]\n-A FORWARD -m set --match-set bad src -j DROP\nCOMMIT\n"))
	})},
	{"filters that cannot be read", "", there(func(f *Facts) { f.Host.Filters = firewall.Ruleset{Doubts: []string{"nft is not installed"}} })},
	{"IPsec", cause.XfrmDrop, there(func(f *Facts) {
		f.Host.Xfrm = []host.XfrmPolicy{
			{Src: block("0.0.0.0/0"), Dst: block("172.16.8.0/22"), Direction: "fwd", Blocks: true},
			{Src: block("0.0.0.0/0"), Dst: block("172.16.4.0/22"), Direction: "fwd", Blocks: true},
		}
	})},
	{"IPsec for one protocol", "", there(func(f *Facts) {
		f.Host.Xfrm = []host.XfrmPolicy{{Src: block("0.0.0.0/0"), Dst: block("172.16.4.0/22"), Direction: "fwd", Blocks: true, Partial: true}}
	})},
	{"masquerade inside", "", there(func(f *Facts) {
		f.Host.Filters = firewall.ParseIptables("iptables-nft", "*nat\n:POSTROUTING ACCEPT [0:0]\n-A POSTROUTING -o eth0 -j MASQUERADE\nCOMMIT\n")
	})},
	{"masquerade missing", cause.Masquerade, func() api.Trace { return wayOut(func(f *Facts) { f.Host.Filters = firewall.Ruleset{} }) }},
	{"masquerade off", "", func() api.Trace {
		return wayOut(func(f *Facts) { f.Host.Filters, f.Masquerade = firewall.Ruleset{}, false })
	}},
	{"default route", cause.DefaultRoute, func() api.Trace {
		return wayOut(func(f *Facts) { onHost(f).DelRoute("0.0.0.0/0") })
	}},
	{"router silent", cause.PeerUnreachable, func() api.Trace {
		return wayOut(func(f *Facts) {
			f.Answers = nil
			onHost(f).SetNeighbour("eth0", "192.0.2.254", wrongMAC, unix.NUD_FAILED)
		})
	}},
	{"uplink down", cause.UplinkDown, func() api.Trace {
		a := healthy("a")
		onHost(a).SetDown("eth0")
		return Join(a.Local, a.Remote, Side(a), nil, &Silence{Text: "i/o timeout"})
	}},
	{"uplink without a carrier", cause.UplinkDown, there(func(f *Facts) { onHost(f).LoseCarrier("eth0") })},
	{"uplink mtu", cause.PathMTU, there(func(f *Facts) { onHost(f).Dev("eth0").MTU = 1400 })},
	{"uplink filter", cause.IngressDrop, far(func(f *Facts) { f.Host.Filters.Append(dropping("netdev", "ingress")) })},
	{"neighbour by hand", cause.Neighbour, there(func(f *Facts) {
		onHost(f).SetNeighbour("eth0", "192.0.2.2", wrongMAC, unix.NUD_PERMANENT)
	})},
	{"neighbour by hand, peer silent", cause.Neighbour, silent(false, func(f *Facts) {
		onHost(f).SetNeighbour("eth0", "192.0.2.2", wrongMAC, unix.NUD_PERMANENT)
	})},
	{"address twice", cause.AddressDuplicate, there(func(f *Facts) { f.Answers = append(f.Answers, "02:00:00:00:00:99") })},
	{"address twice, peer silent", cause.AddressDuplicate, silent(true, func(f *Facts) { f.Answers = append(f.Answers, "02:00:00:00:00:99") })},
	{"another machine has the address", cause.AddressDuplicate, there(func(f *Facts) {
		onHost(f).SetNeighbour("eth0", "192.0.2.2", wrongMAC, unix.NUD_REACHABLE)
		f.Answers, f.Asked = nil, false
	})},
	{"two interfaces of the peer answer", "", there(func(f *Facts) { f.Answers = append(f.Answers, "02:75:00:00:00:b0") })},
	{"peer's host silent", cause.PeerUnreachable, silent(false, func(f *Facts) { f.Answers = nil })},
	{"peer's agent dead", cause.AgentDown, silent(true, func(*Facts) {})},
	{"peer silent, why is not known", "", silent(false, func(*Facts) {})},
	{"reverse path filter", cause.RPFilter, far(replyByOtherLink)},
	{"own subnet used otherwise", cause.RangeOverlap, far(func(f *Facts) {
		onHost(f).AddLink("corp0", "device", "52:54:00:00:00:b9", "172.16.4.9/24")
	})},
	{"resident by hand", cause.Neighbour, far(func(f *Facts) {
		onHost(f).SetNeighbour("stellar0", "172.16.4.2", wrongMAC, unix.NUD_PERMANENT)
	})},
	{"resident twice", cause.AddressDuplicate, far(func(f *Facts) {
		onHost(f).SetNeighbour("stellar0", "172.16.4.2", wrongMAC, unix.NUD_STALE)
	})},
	{"host filter", cause.HostFilter, func() api.Trace { return ownHost(func(_, h *Facts) { h.Host.Filters = dropping("inet", "input") }) }},
	{"switched: bridge table", cause.FDB, func() api.Trace {
		return switched(func(a, b *Facts) { onHost(a).SetFDB(b.MAC, "vetha1") })
	}},
	{"switched: isolated", cause.BridgeDrop, func() api.Trace {
		return switched(func(a, _ *Facts) {
			onHost(a).Dev("vetha1").Isolated, onHost(a).Dev("vetha2").Isolated = true, true
		})
	}},
	{"switched: br_netfilter", cause.BrNetfilter, func() api.Trace {
		return switched(func(a, _ *Facts) {
			a.Host.Sysctls.BridgeNetfilter = true
			a.Host.Filters.Append(firewall.ParseIptables("iptables-nft", "*filter\n:FORWARD ACCEPT [0:0]\n-A FORWARD -i stellar0 -o stellar0 -j DROP\nCOMMIT\n"))
		})
	}},
	{"switched: the same rule without br_netfilter", "", func() api.Trace {
		return switched(func(a, _ *Facts) {
			a.Host.Filters.Append(firewall.ParseIptables("iptables-nft", "*filter\n:FORWARD ACCEPT [0:0]\n-A FORWARD -i stellar0 -o stellar0 -j DROP\nCOMMIT\n"))
		})
	}},
	{"switched: hardware address", cause.ContainerMAC, func() api.Trace {
		return switched(func(_, b *Facts) { inside(b).SetMAC("eth0", wrongMAC) })
	}},
	{"switched: neighbour", cause.ContainerNeighbour, func() api.Trace {
		return switched(func(a, _ *Facts) {
			inside(a).SetNeighbour("eth0", "172.16.0.3", wrongMAC, unix.NUD_REACHABLE)
		})
	}},
	{"probe: the path's mtu", cause.PathMTU, probing(api.TraceProbe{Sent: 20, Received: 20, RTT: 0.2, PathMTU: 1400, MTU: 1500})},
	{"probe: all lost", cause.PacketsLost, probing(api.TraceProbe{Sent: 20, MTU: 1500, Vanished: "last seen at eth0 on a, not at eth0 on b"})},
	{"probe: some lost", "", probing(api.TraceProbe{Sent: 20, Received: 17, PathMTU: 1500, MTU: 1500})},
}

// replyByOtherLink makes node b route a's subnet by a second interface, and filter the first one strictly.
func replyByOtherLink(f *Facts) {
	onHost(f).AddLink("corp0", "device", "52:54:00:00:00:b9")
	onHost(f).ReplaceRoute("172.16.0.0/22 via 192.0.2.1 dev corp0 proto stellar")
	onHost(f).Dev("eth0").IPv4[nlx.ConfRPFilter] = 1
}

// setRouteState gives the route to the peer the state that Collect would read.
func setRouteState(f *Facts, state routes.State, reason string) {
	f.PeerRoute = routes.Status{
		Kind: routes.Via, Destination: f.PeerSubnet, Gateway: f.NextHop, Node: f.Remote.Node, State: state, Reason: reason,
	}
}

// there breaks the sender's side, far the other.
func there(change func(*Facts)) func() api.Trace {
	return func() api.Trace { return across(func(a, _ *Facts) { change(a) }) }
}

func far(change func(*Facts)) func() api.Trace {
	return func() api.Trace { return across(func(_, b *Facts) { change(b) }) }
}

// silent is a peer that has not told its part.
func silent(dead bool, change func(*Facts)) func() api.Trace {
	return func() api.Trace {
		a := healthy("a")
		change(a)
		return Join(a.Local, a.Remote, Side(a), nil, &Silence{Dead: dead, Text: "no answer"})
	}
}

func probing(p api.TraceProbe) func() api.Trace {
	return func() api.Trace {
		a, b := healthy("a"), healthy("b")
		here := Side(a)
		here.Probe = &p
		return Join(a.Local, b.Local, here, Side(b), nil)
	}
}

// TestFaults: each kind of hop, broken: the cause is the right one, is named once, and
// what is only a doubt is none. The golden file has what is not OK.
func TestFaults(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	kinds := map[string]bool{}
	for _, f := range faults {
		tr := f.t()
		got := ""
		if tr.Cause != nil {
			got = tr.Cause.Code
		}
		if got != f.code {
			t.Errorf("%s: cause %q, want %q\n%s", f.name, got, f.code, draw(tr))
		}
		for _, h := range tr.Hops {
			if h.State == api.TraceBroken && (h.Code == "" || h.Detail == "") {
				t.Errorf("%s: hop %d is broken without a word", f.name, h.Hop)
			}
			if h.State != api.TraceOK {
				kinds[h.What] = true
			}
		}
		tr.Hops = slices.DeleteFunc(tr.Hops, func(h api.TraceHop) bool { return h.State == api.TraceOK })
		fmt.Fprintf(&out, "== %s\n%s\n", f.name, draw(tr))
	}
	golden(t, "faults", out.String())
	for _, what := range []string{
		whatEndpoint, whatInterface, whatRoute, whatNeighbour, whatFilter, whatHostEnd, whatBridge, whatFDB, whatFrames, whatForwarding, whatHostRoute,
		whatForward, whatHostFilter, whatSource, whatNextHop, whatUplink, whatReverse, whatPeer, whatProbe,
	} {
		if !kinds[what] {
			t.Errorf("no fault breaks a hop of the kind %q", what)
		}
	}
}

// TestTwoFaults: both are shown, and the first on the packet's way is the cause.
func TestTwoFaults(t *testing.T) {
	t.Parallel()
	golden(t, "two-faults", draw(across(func(a, b *Facts) {
		b.Host.Filters.Append(dropping("inet", "forward"))
		inside(a).SetNeighbour("eth0", "172.16.0.1", wrongMAC, unix.NUD_PERMANENT)
	})))
	golden(t, "two-faults-one-side", draw(across(func(_, b *Facts) {
		onHost(b).Dev("eth0").IPv4[nlx.ConfForwarding] = 0
		b.Container.Filters = dropping("inet", "input")
	})))
}

// TestVanished: a place is named only when the counters leave no doubt.
func TestVanished(t *testing.T) {
	t.Parallel()
	side := func(names ...string) (out []api.TraceCounter) {
		for _, n := range names {
			out = append(out, api.TraceCounter{Name: n, Leave: 100, Enter: 100})
		}
		return out
	}
	here, there := side("eth0 in a1", "vetha1", "stellar0", "eth0 on a"), side("eth0 in b1", "vethb1", "stellar0 on b", "eth0 on b")
	plus := func(in []api.TraceCounter, leave, enter []uint64) [2][]api.TraceCounter {
		after := slices.Clone(in)
		for i := range leave {
			after[i].Leave += leave[i]
		}
		for i := range enter {
			after[i].Enter += enter[i]
		}
		return [2][]api.TraceCounter{in, after}
	}
	for _, tt := range []struct {
		name         string
		leave, enter []uint64
		want         string
	}{
		{"on the wire", []uint64{20, 20, 20, 20}, nil, "last seen at eth0 on a, not at eth0 on b"},
		{"at the sender", []uint64{20, 20}, nil, "last seen at vetha1, not at stellar0"},
		{"never sent", nil, nil, "the requests were not seen at eth0 in a1"},
		{"at the other end", []uint64{20, 20, 20, 20}, []uint64{0, 0, 0, 20}, "last seen at eth0 on b, not at stellar0 on b"},
		{"the answers", []uint64{20, 20, 20, 20}, []uint64{20, 20, 20, 20}, "the requests arrived, but the replies are lost (last seen at eth0 in b1)"},
		{"other traffic", []uint64{20, 3, 20, 20}, []uint64{0, 0, 0, 50}, ""},
	} {
		if got := Vanished(20, plus(here, tt.leave, nil), plus(there, nil, tt.enter)); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}

// TestOfOneMachine: several interfaces of one machine are told from several machines.
func TestOfOneMachine(t *testing.T) {
	a, b, x := "02:00:00:00:00:0a", "02:00:00:00:00:0b", "02:00:00:00:00:99"
	for _, tt := range []struct {
		answers, own []string
		want         int
	}{
		{[]string{a, b}, []string{b, a}, 1},
		{[]string{a, x}, []string{a}, 2},
		{[]string{a, x}, nil, 2}, // nobody said
		{[]string{a, b, x}, []string{a, b}, 3},
	} {
		if got := ofOneMachine(tt.answers, tt.own); len(got) != tt.want {
			t.Errorf("%v of %v: %v", tt.answers, tt.own, got)
		}
	}
}
