package check

import (
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/routes"
)

func filterRules(rules string) func(*Facts) {
	return iptablesRules("*filter\n:FORWARD ACCEPT [0:0]\n" + rules + "\nCOMMIT\n")
}

func xfrmBlock(dst, direction string, partial bool) func(*Facts) {
	return func(f *Facts) {
		f.Xfrm = []host.XfrmPolicy{{
			Src: netip.MustParsePrefix("0.0.0.0/0"), Dst: netip.MustParsePrefix(dst), Direction: direction,
			Blocks: true, Partial: partial,
		}}
	}
}

func tcFilter(dev string, dropsAll bool) func(*Facts) {
	return func(f *Facts) {
		f.TC = map[string][]host.TCFilter{dev: {{Kind: "bpf", Side: "egress", MayDrop: true, DropsAll: dropsAll}}}
	}
}

func policyRoute(route string) func(*Facts) {
	return func(f *Facts) {
		onHost(f).AddLink("vpn0", "tuntap", macX)
		onHost(f).AddRoute(route + " table 7")
		onHost(f).AddRuleFrom(90, "172.16.0.0/22", 7)
	}
}

// TestHostPath breaks each hop from the host's forwarding outwards. check must name only the cause, and a trace from the
// container to another node must name the same one.
func TestHostPath(t *testing.T) {
	t.Parallel()
	peer := netip.MustParseAddr("192.0.2.2")
	for _, tt := range []struct {
		name, code, fix string
		change          func(*Facts)
	}{
		{"forwarding of the bridge", cause.Forwarding, "stellar0.forwarding=1", func(f *Facts) { setForwarding(f, "stellar0", 0) }},
		{"forwarding of the uplink", cause.Forwarding, "eth0.forwarding=2", func(f *Facts) { setForwarding(f, "eth0", 0) }},
		{"route missing", cause.RouteMissing, cause.FixRoutes, func(f *Facts) {
			onHost(f).DelRoute(ofNode)
			f.Routes[0].State = routes.Missing
		}},
		{"another program's route", cause.RouteForeign, "ip route del 172.16.4.0/24 via 192.0.2.9 dev eth0 proto 0", func(f *Facts) {
			onHost(f).AddRoute("172.16.4.0/24 via 192.0.2.9 dev eth0")
			f.Routes[0].State = routes.Conflict
		}},
		{"another link in the peer's subnet", cause.RangeOverlap, cause.FixOverlap, func(f *Facts) {
			onHost(f).AddLink("corp0", "device", macX, "172.16.4.9/24")
			f.Routes[0].State = routes.Conflict
		}},
		{"not adjacent", cause.NotAdjacent, "a common link", func(f *Facts) {
			onHost(f).DelRoute(ofNode)
			f.Routes[0].State, f.Routes[0].Device, f.Peers[0].Silent, f.Answers = routes.NotAdjacent, "", "timeout", nil
		}},
		{"a rule leads to a VPN", cause.RouteRule, "ip rule add to 172.16.0.0/12", policyRoute("0.0.0.0/0 dev vpn0")},
		{"a rule rejects", cause.RouteRule, "ip rule add to 172.16.0.0/12", policyRoute(ofNode + " type blackhole")},
		{"a rule leads to the same next hop", "", "", policyRoute(ofNode + " via 192.0.2.2 dev eth0")},
		{"forward policy", cause.ForwardDrop, "-i stellar0 -o eth0", iptablesRules("*filter\n:FORWARD DROP [0:0]\nCOMMIT\n")},
		{"only incoming packets are dropped", cause.ForwardDrop, "-i eth0 -o stellar0", filterRules("-A FORWARD -o stellar0 -j DROP")},
		{"a rule for some packets", "", "", filterRules("-A FORWARD -p tcp -m tcp --dport 25 -j DROP")},
		{"IPsec", cause.XfrmDrop, "dir fwd", xfrmBlock(ofNode, "fwd", false)},
		{"IPsec for outgoing packets", cause.XfrmDrop, "dir out", xfrmBlock(ofNode, "out", false)},
		{"IPsec for one port", "", "", xfrmBlock(ofNode, "fwd", true)},
		{"IPsec elsewhere", "", "", xfrmBlock("10.0.0.0/8", "fwd", false)},
		{"tc on the veth", cause.TCDrop, "tc filter del dev vethx", tcFilter("vethx", true)},
		{"tc on the uplink", cause.TCDrop, "tc filter del dev eth0", tcFilter("eth0", true)},
		{"a tc program on the uplink", "", "", tcFilter("eth0", false)},
		{"no carrier", cause.UplinkDown, "cable", func(f *Facts) { onHost(f).LoseCarrier("eth0") }},
		{"MTU", cause.PathMTU, "mtu 1500", func(f *Facts) { link(f, "eth0").MTU = 1400 }},
		{"a wrong static neighbour", cause.Neighbour, "ip neigh del 192.0.2.2 dev eth0", func(f *Facts) {
			onHost(f).SetNeighbour("eth0", peer.String(), macX, unix.NUD_PERMANENT)
			f.Peers[0].Silent, f.Peers[0].MACs = "no route to host", nil
		}},
		{"the right static neighbour", "", "", func(f *Facts) { onHost(f).SetNeighbour("eth0", peer.String(), macB, unix.NUD_PERMANENT) }},
		{"no ARP reply", cause.PeerUnreachable, "the machine runs", func(f *Facts) { f.Answers[peer], f.Peers[0].Silent = nil, "timeout" }},
		{"two machines reply", cause.AddressDuplicate, "arping", func(f *Facts) { f.Answers[peer] = []string{macB, macX} }},
	} {
		c := newContainerFixture()
		tt.change(c.f)
		found := evaluate(*c.f)
		if got := strings.Join(codesOf(found), " "); got != tt.code || got != "" && !strings.Contains(found[0].Mend, tt.fix) {
			t.Errorf("%s: check finds %+v, want %q with the fix %q", tt.name, found, tt.code, tt.fix)
		}
		if got := c.tracedCause(); got != tt.code {
			t.Errorf("%s: trace finds %q, want %q", tt.name, got, tt.code)
		}
	}
}

// A chain that drops everything gets one finding, whose fix opens all paths.
func TestOneFixForOneRule(t *testing.T) {
	t.Parallel()
	f := healthy()
	onHost(&f).AddLink("vethy", "veth", macX)
	onHost(&f).SetMaster("vethy", "stellar0")
	second := f.Endpoints[0]
	second.Addr, second.HostIfname = second.Addr.Next(), "vethy"
	f.Endpoints = append(f.Endpoints, second)
	filterRules("-A FORWARD -j DROP")(&f)
	found := evaluate(f)
	if len(found) != 1 {
		t.Fatalf("got %+v, want one finding", found)
	}
	for _, want := range []string{"-i stellar0 -o eth0", "-i eth0 -o stellar0", "-i stellar0 -o stellar0", "ESTABLISHED"} {
		if !strings.Contains(found[0].Mend, want) {
			t.Errorf("the fix lacks %q: %s", want, found[0].Mend)
		}
	}
}
