package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// TestExitNode: a VPN's rule takes all packets to a table of its own. check names it once, and its
// fix brings the containers back and leaves the rule in place.
func TestExitNode(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{}).atPublic(10)
	home := in.newNode(nodeOptions{mode: "bridge"}).atSite(in.newSite(20), 2)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.10")
	web := server.serve("web")
	home.serve("app")
	home.awaitPacket("app", web.Address)

	// The VPN's own packets, and with them the tunnel's, stay on the uplink.
	home.host.Run(t, "sh", "-ec", `ip link add vpn0 type veth peer name vpn1; ip link set vpn1 up; ip link set vpn0 up; ip address add 100.64.0.2/32 dev vpn0
		ip route add default dev vpn0 table 52; ip route add throw 192.168.0.0/16 table 52; ip route add throw 192.0.2.0/24 table 52; ip rule add pref 5270 lookup 52`)
	r := home.checkReport()
	if len(r.Items) != 1 || r.Items[0].Code != "route-rule" || !strings.Contains(r.Items[0].Message, "5270") {
		t.Fatalf("%+v", r.Items)
	}
	if _, err := home.run("trace", "app", "web"); err == nil || !strings.Contains(err.Error(), r.Items[0].Mend) {
		t.Errorf("trace does not print %q: %v", r.Items[0].Mend, err)
	}
	home.host.Run(t, "sh", "-ec", r.Items[0].Mend+"; ip rule | grep 5270")
	home.awaitPacket("app", web.Address)
	home.eventually("check finds nothing", func() error { return clean(home.checkReport()) })
}

// TestClusterOverVPN: two homes share a VPN with an MTU of 1280, and the first advertises its address there.
func TestClusterOverVPN(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	a, b := in.newNode(nodeOptions{}).atSite(in.newSite(10), 2), in.newNode(nodeOptions{}).atSite(in.newSite(20), 3)
	a.host.Run(t, "ip", "link", "add", "vpn0", "type", "veth", "peer", "name", "vpn0", "netns", b.host.Name)
	for i, m := range []*node{a, b} {
		m.host.Run(t, "sh", "-ec", fmt.Sprintf("ip address add 100.64.0.%d/32 dev vpn0; ip link set vpn0 mtu 1280 up; ip route add 100.64.0.%d dev vpn0", i+1, 2-i))
	}
	a.startAgent("--init", "--advertise", "100.64.0.1")
	a.awaitReady()
	b.startAgent()
	b.joinAt(a, "100.64.0.1")
	a.serve("web")
	a.awaitPacket("web", b.serve("db").Address)
	a.eventually("check and trace find nothing", func() error {
		_, err := a.run("trace", "web", "db")
		return errors.Join(err, clean(a.checkReport("--all-nodes")))
	})
}

// TestServerWithIPv6Only: it listens without a setting, a home joins by the bare address, and check
// says how containers get out.
func TestServerWithIPv6Only(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, home := in.newNode(nodeOptions{}).atPublic(10), in.newNode(nodeOptions{}).atPublic(20)
	in.lan.Outside.Run(t, "sysctl", "-w", "net.ipv6.conf.all.forwarding=1")
	for i, m := range []*node{server, home} {
		in.lan.Outside.Run(t, "ip", "address", "add", fmt.Sprintf("2001:db8:%d::1/64", i+1), "dev", m.port, "nodad")
		m.host.Run(t, "sh", "-ec", fmt.Sprintf("ip address add 2001:db8:%[1]d::2/64 dev eth0 nodad; ip -6 route add default via 2001:db8:%[1]d::1", i+1))
	}
	server.host.Run(t, "sh", "-ec", "ip -4 address flush dev eth0; ip -4 route flush dev eth0")
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.eventually("the router forwards", func() error {
		_, err := home.host.Output("ping", "-c", "1", "-W", "1", "2001:db8:1::2")
		return err
	})
	home.joinAt(server, "2001:db8:1::2")
	server.serve("web")
	server.awaitPacket("web", home.serve("db").Address)
	fix := wantOnly(t, server.checkReport(), "default-route", server.name).Mend
	server.cli(append(strings.Fields(fix)[1:], "--yes")...)
	server.eventually("check finds nothing", func() error { return clean(server.checkReport("--all-nodes")) })
}
