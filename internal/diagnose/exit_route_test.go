package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/internal/testx"
)

func TestExitRouteProblems(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr
	state := exits.State{Unseen: []string{"br-unseen"}, Spec: exitroute.Spec{
		Routed:  exitroute.Sources{Bridges: []string{"br-mail"}, Prefixes: []netip.Prefix{netip.MustParsePrefix("10.79.0.0/24"), netip.MustParsePrefix("172.19.0.2/32")}},
		Blocked: exitroute.Sources{Bridges: []string{"br-game"}},
	}}
	mail := agent.Endpoint{Name: "smtp", Network: "mail", Address: addr("10.79.0.2"), ConnectedAddress: addr("172.18.0.2")}
	proxy := agent.Endpoint{Name: "smtp", Network: "proxy", Address: addr("10.78.0.2"), ConnectedAddress: addr("172.19.0.2")}
	byMail := egress.DefaultRoute{Ifname: "eth0", Kind: "veth", Addr: mail.ConnectedAddress, Ingress: "br-mail"}
	for _, c := range []struct {
		name   string
		routes []egress.DefaultRoute
		want   string // a part of the finding; empty: there is none
	}{
		{"no default route", nil, ""},
		{"the network's bridge", []egress.DefaultRoute{byMail}, ""},
		{"Stellar's interface", []egress.DefaultRoute{{Addr: mail.Address, Ingress: "st1"}, {IPv6: true, Addr: mail.Address, Ingress: "st1"}}, ""},
		{"a blocked network", []egress.DefaultRoute{{Ingress: "br-game"}}, ""},
		{"an unidentified bridge", []egress.DefaultRoute{{Ingress: "br-unseen"}}, ""},
		{"a VPN in the container", []egress.DefaultRoute{{Ifname: "wg0", Kind: "wireguard"}}, ""},
		{"another Stellar network", []egress.DefaultRoute{{Addr: proxy.ConnectedAddress, Ingress: "br-proxy"}}, ""},
		{"an interface that the locks miss", []egress.DefaultRoute{{Ifname: "eth1", Addr: addr("172.17.0.2"), Ingress: "docker0"}}, "has not applied the exit server of network mail to the interface eth1"},
		{"macvlan", []egress.DefaultRoute{{Ifname: "eth1", Kind: "macvlan", Addr: addr("192.168.1.9")}}, "no internet access: network mail has the exit server, which its default route through eth1 (macvlan)"},
		{"IPv6 by another network", []egress.DefaultRoute{byMail, {IPv6: true, Ifname: "eth1", Ingress: "br-six"}}, ""},
	} {
		m := exitMember{network: exits.Network{Name: "mail", Exit: "server"}, endpoint: mail, endpoints: []agent.Endpoint{mail, proxy}, routes: c.routes}
		got := ""
		for _, f := range routeProblems(state, []exitMember{m}) {
			got += f.Message + "; " + f.Mend
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestHostRoutesPastTheExit(t *testing.T) {
	t.Parallel()
	host := testx.NewNetNS(t)
	host.Run(t, "sh", "-ec", `sysctl -qw net.ipv4.ip_forward=1
		for link in br-mail eth0 tunnel; do ip link add $link type bridge; ip link set $link up; done
		ip address add 172.18.0.1/16 dev br-mail; ip route add default dev eth0; ip route add 198.51.100.1 dev tunnel`)
	state := exits.State{Spec: exitroute.Spec{Tunnel: "tunnel", Routed: exitroute.Sources{Bridges: []string{"br-mail"}}}}
	route := egress.DefaultRoute{Addr: netip.MustParseAddr("172.18.0.2"), Ingress: "br-mail"}
	for target, want := range map[string]string{"198.51.100.1": "", "198.51.100.2": cause.Exit} {
		var got cause.Finding
		err := host.Do(func() (err error) {
			got, err = exitMember{}.pathProblem(state, route, netip.MustParseAddr(target))
			return err
		})
		if err != nil || got.Code != want {
			t.Errorf("to %s: got %+v and the error %v, want the code %q", target, got, err, want)
		}
	}
}
