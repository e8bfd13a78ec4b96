package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/network/exits"
)

func TestExitBypass(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr
	state := exits.State{Unseen: []string{"br-unseen"}, Spec: exitroute.Spec{
		Routed:  exitroute.Sources{Bridges: []string{"br-mail"}, Prefixes: []netip.Prefix{netip.MustParsePrefix("10.79.0.0/24")}},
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
		{"another Stellar network", []egress.DefaultRoute{{Addr: proxy.ConnectedAddress, Ingress: "br-proxy"}}, "leads through network proxy"},
		{"a plain Docker network", []egress.DefaultRoute{{Ifname: "eth1", Addr: addr("172.17.0.2"), Ingress: "docker0"}}, "interface eth1 (docker0)"},
		{"macvlan", []egress.DefaultRoute{{Ifname: "eth1", Kind: "macvlan", Addr: addr("192.168.1.9")}}, "interface eth1 (macvlan)"},
		{"IPv6 by another network", []egress.DefaultRoute{byMail, {IPv6: true, Ifname: "eth1", Ingress: "br-six"}}, "its IPv6 default route"},
	} {
		m := exitMember{network: exits.Network{Name: "mail", Exit: "server"}, endpoint: mail, endpoints: []agent.Endpoint{mail, proxy}, routes: c.routes}
		got := ""
		for _, f := range bypasses(state, []exitMember{m}, inspectorAt(t.Context(), "")) {
			got += f.Message + "; " + f.Mend
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestExitBypassFix(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr
	const newNetwork = "`docker network create a-mail-default && stellar docker connect a-mail-default`"
	for _, c := range []struct {
		name, engine, compose string
		proxyPriority         *int
		otherExit             string
		want                  string
	}{
		{name: "Docker 28", engine: "moby", compose: "2.33.1", proxyPriority: new(0), want: "smtp `gw_priority: 1` in its network default"},
		{name: "a priority of the user", engine: "moby", compose: "5.0.0", proxyPriority: new(7), want: "`gw_priority: 8`"},
		{name: "an older compose", engine: "moby", compose: "2.26.1", proxyPriority: new(0), want: newNetwork},
		{name: "an older Docker", engine: "moby", compose: "5.0.0", want: newNetwork},
		{name: "a second service", engine: "moby", compose: "2.26.1", otherExit: "a-mail-default", want: "fix: in the compose file of mail"},
		{name: "docker run", engine: "moby", proxyPriority: new(0), want: "`--network name=mail_default,gw-priority=1`"},
		{name: "an older docker run", engine: "moby", want: "`docker network connect a-mail-default smtp-1`"},
		{name: "nerdctl compose", engine: "default", compose: "any", want: "`gw_priority`, such as 1, in the network default"},
		{name: "a label", engine: "default", want: "with mail-default as the first of its networks"},
	} {
		mail := agent.Endpoint{Name: "smtp-1", Network: "mail-default", Address: addr("10.79.0.2"), ConnectedAddress: addr("172.18.0.2")}
		proxy := agent.Endpoint{Network: "proxy", Address: addr("10.78.0.2"), ConnectedAddress: addr("172.19.0.2")}
		mail.Key.Namespace = c.engine
		if c.compose != "" {
			mail.Names.Project, mail.Service = "mail", "smtp"
		}
		route := egress.DefaultRoute{Addr: proxy.Address}
		var s dockerstate.Inspected
		if c.engine == "moby" {
			route.Addr = proxy.ConnectedAddress
			s.Config.Labels = map[string]string{"com.docker.compose.version": c.compose}
			s.NetworkSettings.Networks = map[string]dockerstate.Attachment{
				"mail_default": {IPAddress: mail.ConnectedAddress.String(), GwPriority: new(0)},
				"proxy":        {IPAddress: route.Addr.String(), GwPriority: c.proxyPriority},
			}
		}
		m := exitMember{network: exits.Network{Name: mail.Network, Exit: "server"}, endpoint: mail, endpoints: []agent.Endpoint{mail, proxy}}
		state := exits.State{Plan: exits.Plan{Networks: []exits.Network{m.network, {Name: c.otherExit}}}}
		if got := "fix: " + m.bypassFix(state, route, s); !strings.Contains(got, c.want) || strings.Contains(got, "proxy") {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
