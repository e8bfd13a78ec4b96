package check

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx/fakehost"
	"stellar.io/stellar/routes"
)

// dualStack is healthy with IPv6 on, a global address and a default route.
func dualStack() Facts {
	f, prefix := healthy(), ula.From(netip.MustParsePrefix("fd12::/96"))
	own := prefix.Addr(f.Endpoints[0].Addr)
	onHost(&f).AddLink("wg", "wireguard", macX)
	f.Tunnel, f.IPv6 = "wg", IPv6{
		Prefix: prefix, Peers: []IPv6Peer{{Name: "b"}}, Filters: f.Filters, FiltersRead: true,
		Routes:  []routes.Status{{Kind: routes.Via, Destination: prefix.Subnet(f.Peers[0].Subnet), Device: "wg", Node: "b", State: routes.OK}},
		Sysctls: host.Sysctls{ForwardsIPv6: true},
	}
	f.IPv6.Family, f.IPv6.Rules = unix.AF_INET6, f.Rules
	f.IPv6.Links, f.IPv6.Addrs = f.Links, []nlx.Addr{{Index: 2, Prefix: netip.MustParsePrefix("2001:db8::1/64")}}
	f.IPv6.Neighbours = []netlink.Neigh{{LinkIndex: 3, IP: own.AsSlice(), State: unix.NUD_PERMANENT}}
	f.IPv6.Tables = []nlx.TableRoute{
		{Route: nlx.Route{Dst: netip.MustParsePrefix("::/0"), Index: 2, Type: unix.RTN_UNICAST}, Table: unix.RT_TABLE_MAIN},
		{Route: nlx.Route{Dst: netip.PrefixFrom(own, 128), Index: 3, Type: unix.RTN_UNICAST}, Table: unix.RT_TABLE_MAIN},
	}
	fakehost.Of(&f.IPv6.Snapshot).AddRoute(f.IPv6.Routes[0].Destination.String() + " dev wg proto stellar")
	return f
}

func TestJudgeIPv6(t *testing.T) {
	t.Parallel()
	ip6tables := func(rules string) func(*Facts) {
		return func(f *Facts) {
			f.IPv6.Filters.Append(firewall.ParseIptables("ip6tables-nft", "*filter\n:FORWARD ACCEPT [0:0]\n"+rules+"\nCOMMIT\n"))
		}
	}
	listener := func(mapping string) func(*Facts) {
		ports, err := publish.Parse(mapping)
		if err != nil {
			t.Fatal(err)
		}
		return func(f *Facts) {
			f.IPv6.IPv4Only = []IPv4Only{{Published: Published{Who: "default/a1", Range: publish.Ranges(ports)[0]}, Port: 80}}
		}
	}
	noDefault := func(f *Facts) { f.IPv6.Tables = f.IPv6.Tables[1:] }
	noPath := func(f *Facts) { f.IPv6.Peers[0].Problem = cause.Finding{Code: cause.IPv6Peer, Mend: "open it"} }
	for _, tt := range []struct {
		name      string
		change    func(*Facts)
		code, fix string // fix is the end of the finding's
	}{
		{"healthy", func(*Facts) {}, "", ""},
		{"no uplink", func(f *Facts) { noDefault(f); f.IPv6.Addrs = nil }, "", ""},
		{"a home network with a unique local prefix", func(f *Facts) { noDefault(f); f.IPv6.Addrs[0].Prefix = netip.MustParsePrefix("fd99::1/64") }, "", ""},
		{"a global address on another program's bridge", func(f *Facts) { noDefault(f); f.IPv6.Addrs[0].Index = 9 }, "", ""},
		{"lost default route", noDefault, cause.DefaultRoute, "advertisements to eth0"},
		{"advertisements ignored", func(f *Facts) { noDefault(f); f.IPv6.Sysctls.IgnoresRA = map[string]bool{"eth0": true} }, cause.DefaultRoute, "with the next advertisement"},
		{"a disabled host explains its containers", func(f *Facts) {
			f.IPv6.Host, f.IPv6.Lacking = cause.Finding{Code: cause.IPv6Host, Mend: "enable it"}, []NoIPv6{{Who: "default/a1"}}
		}, cause.IPv6Host, "enable it"},
		{"tunnel does not forward", func(f *Facts) {
			f.IPv6.Sysctls.ForwardsIPv6 = false
			link(f, "eth0").IPv6.ForceForwarding, link(f, "stellar0").IPv6.ForceForwarding = true, true
		}, cause.Forwarding, cause.FixRestart()},
		{"no neighbour entry", func(f *Facts) { f.IPv6.Neighbours = nil }, cause.Neighbour, "repair default/a1"},
		{"a container that has just ended", func(f *Facts) {
			f.IPv6.Neighbours = nil
			f.IPv6.Links = slices.DeleteFunc(slices.Clone(f.Links), func(l nlx.Link) bool { return l.Name == f.Endpoints[0].HostIfname })
		}, "", ""},
		{"a database for IPv6 alone", func(f *Facts) {
			listener("[::]:5432:5432")(f)
			f.IPv6.Published, f.IPv6.IPv4Only = []Published{f.IPv6.IPv4Only[0].Published}, nil
		}, cause.PortOpen, "need no published port"},
		{"no route to the peer", func(f *Facts) { f.IPv6.Routes[0].State = routes.Missing }, cause.RouteMissing, cause.FixRoutes},
		{"no masquerade", func(f *Facts) { f.IPv6.Filters = firewall.Ruleset{} }, cause.Masquerade, cause.FixRestart()},
		{"no path", noPath, cause.IPv6Peer, "open it"},
		{"no path to a silent peer", func(f *Facts) { noPath(f); f.Peers[0].Silent = "refused" }, cause.AgentDown, cause.FixPeerAgent("b")},
		{"everything dropped", ip6tables("-A FORWARD -j DROP"), cause.ForwardDrop, "-d fd12::/96 -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT"},
		{"egress dropped", ip6tables("-A FORWARD -o eth0 -j DROP"), cause.ForwardDrop, "-i eth0 -o stellar0 -d fd12::/96 -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT"},
		{"egress limited on purpose", ip6tables("-A FORWARD -p tcp -m tcp --dport 443 -j ACCEPT\n-A FORWARD -o eth0 -j DROP"), "", ""},
		{"IPv4 only", listener("8080:80"), cause.IPv4Only, "stellar.io/publish=0.0.0.0:8080:80/tcp"},
		{"the fix does not open a private port", listener("private:8080:80"), cause.IPv4Only, "listen on [::]:80"},
	} {
		f := dualStack()
		tt.change(&f)
		found := evaluate(f)
		if tt.code == "" && len(found) == 0 {
			continue
		}
		if len(found) != 1 || found[0].Code != tt.code || !strings.HasSuffix(found[0].Mend, tt.fix) {
			t.Errorf("%s: %+v, want %q with the fix %q", tt.name, found, tt.code, tt.fix)
		}
	}
}
