package check

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx/fakehost"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// healthyRouted is healthy without a bridge, and with a second container.
func healthyRouted() Facts {
	f := healthy()
	f.Routed, f.Gateway = true, netip.Addr{}
	f.Links = slices.DeleteFunc(f.Links, func(l nlx.Link) bool { return l.Kind == "bridge" })
	link(&f, "vethx").MasterIndex = 0
	f.Links = append(f.Links, nlx.Link{LinkAttrs: netlink.LinkAttrs{Index: 5, Name: "vethy", MTU: 1500, Flags: net.FlagUp | net.FlagRunning}, Kind: "veth"})
	f.Addrs = append(f.Addrs[:1], nlx.Addr{Index: 1, Prefix: netip.PrefixFrom(netsetup.RoutedGateway, 32)})
	f.Endpoints = append(f.Endpoints, netsetup.Endpoint{
		Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: "a2", Interface: "eth0"},
		Addr:  netip.MustParseAddr("172.16.0.1"), Ifname: "eth0", HostIfname: "vethy", HostIndex: 5, Up: true,
	})
	setForwarding(&f, "vethy", 1)
	f.Tables, f.MACs = f.Tables[1:], map[netip.Addr]string{}
	for _, e := range f.Endpoints {
		f.MACs[e.Addr] = netsetup.MACFor(e.Addr).String()
		f.Tables = append(f.Tables, nlx.TableRoute{Route: nlx.Route{
			Dst: netip.PrefixFrom(e.Addr, 32), Index: e.HostIndex, Type: unix.RTN_UNICAST, Protocol: routes.Protocol,
		}, Table: unix.RT_TABLE_MAIN})
		f.Neighbours = append(f.Neighbours, netlink.Neigh{LinkIndex: e.HostIndex, IP: e.Addr.AsSlice(), HardwareAddr: netsetup.MACFor(e.Addr), State: unix.NUD_PERMANENT})
	}
	return f
}

// TestJudgeRouted: what a node without a bridge has of its containers.
func TestJudgeRouted(t *testing.T) {
	t.Parallel()
	const of1, of2 = 2, 3 // the containers' routes, after the peer's and the default route
	for _, tt := range []struct {
		name   string
		change func(*Facts)
		want   string // the codes, in their order
		says   string
	}{
		{"healthy", func(*Facts) {}, "", ""},
		{"no bridge family, which nobody needs", func(f *Facts) { f.Machine.Missing = []feature.Missing{{Feature: feature.BridgeFamily}} }, "", ""},
		{"no container", func(f *Facts) { f.Endpoints = nil }, "", ""},
		{"the gateway's address on the host", func(f *Facts) {
			f.Addrs = append(f.Addrs, nlx.Addr{Index: 2, Prefix: netip.MustParsePrefix("169.254.1.1/16")})
		}, "", ""},
		{"route gone", func(f *Facts) { f.Tables = slices.Delete(f.Tables, of1, of1+1) }, cause.HostRoute, "route to 172.16.0.2"},
		{"route elsewhere", func(f *Facts) { f.Tables[of2].Index = 2 }, cause.HostRoute, "through vethy"},
		{"a better route elsewhere", func(f *Facts) {
			f.Tables[of1].Metric = 100
			other := f.Tables[of1]
			other.Index, other.Metric = 5, 0
			f.Tables = append(f.Tables, other)
		}, cause.HostRoute, "overridden"},
		{"a worse route elsewhere", func(f *Facts) {
			other := f.Tables[of1]
			other.Index, other.Metric = 5, 100
			f.Tables = append(f.Tables, other)
		}, "", ""},
		{"blackhole", func(f *Facts) { f.Tables[of1].Type = unix.RTN_BLACKHOLE }, cause.HostRoute, "overridden"},
		{"gateway gone, and the routes with it", func(f *Facts) { f.Addrs, f.Tables = f.Addrs[:1], f.Tables[:of1] }, cause.GatewayMissing, "169.254.1.1"},
		{"host end down", func(f *Facts) { fakehost.Of(&f.Snapshot).SetDown("vethx") }, cause.HostLinkDown, ""},
		{"host end on a bridge", func(f *Facts) { link(f, "vethx").MasterIndex = 2 }, cause.HostLinkBridge, "is a port of eth0"},
		{"container's end down", func(f *Facts) { link(f, "vethx").Flags &^= net.FlagRunning }, cause.ContainerLinkDown, ""},
		{"a rule leads elsewhere", func(f *Facts) {
			fakehost.Of(&f.Snapshot).AddRoute("172.16.0.2/32 via 192.0.2.9 dev eth0 table 7")
			fakehost.Of(&f.Snapshot).AddRule(100, 7)
		}, cause.RouteRule, "172.16.0.2"},
		{"neighbour by hand", func(f *Facts) { f.Neighbours[1].HardwareAddr = mac(macB) }, cause.Neighbour, "172.16.0.1"},
		{"neighbour by hand, the container's not known", func(f *Facts) { f.Neighbours[1].HardwareAddr, f.MACs = mac(macB), nil }, "", ""},
		{"a container with a hardware address of its own", func(f *Facts) {
			f.Neighbours[1].HardwareAddr, f.MACs[netip.MustParseAddr("172.16.0.1")] = mac(macB), macB
		}, "", ""},
		{"neighbour learned", func(f *Facts) { f.Neighbours[1].State, f.Neighbours[1].HardwareAddr = unix.NUD_STALE, mac(macB) }, "", ""},
		{"forwarding", func(f *Facts) { setForwarding(f, "vethy", 0) }, cause.Forwarding, "vethy"},
		{"forward policy", iptablesRules("*filter\n:FORWARD DROP [0:0]\nCOMMIT\n"), cause.ForwardDrop, ""},
		{"a rule between containers", iptablesRules("*filter\n:FORWARD ACCEPT [0:0]\n-A FORWARD -i vethx -o vethy -j DROP\nCOMMIT\n"), cause.ForwardDrop, "172.16.0.2 to 172.16.0.1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			f := healthyRouted()
			tt.change(&f)
			var codes []string
			said := ""
			for _, found := range evaluate(f) {
				codes = append(codes, found.Code)
				said += found.Message + "\n"
			}
			if got := strings.Join(codes, " "); got != tt.want || !strings.Contains(said, tt.says) {
				t.Errorf("codes %q, want %q with %q:\n%s", got, tt.want, tt.says, said)
			}
		})
	}
}

// An agent does not start while another program's route has a container's address, so a restart is no fix.
func TestForeignHostRouteIsReplacedWithoutAgent(t *testing.T) {
	t.Parallel()
	f := healthyRouted()
	f.AgentDown = "the socket does not exist"
	i := slices.IndexFunc(f.Tables, func(r nlx.TableRoute) bool { return r.Dst == netip.MustParsePrefix("172.16.0.2/32") })
	f.Tables[i].Index = 2
	found := evaluate(f)
	if len(found) == 0 || found[0].Code != cause.HostRoute || !strings.Contains(found[0].Mend, "ip route replace 172.16.0.2 dev vethx") {
		t.Errorf("got %+v", found)
	}
}
