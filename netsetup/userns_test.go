package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// The tests in this file run on a host in a user namespace, where newer kernels refuse rules that rewrite packets.
// They expect the same results from older kernels.

func newUnprivilegedBed(t *testing.T, change ...func(*Config)) *bed {
	t.Helper()
	lan, host := testx.NewLAN(t, 1), testx.NewUnprivilegedNetNS(t)
	lan.Hosts[0].Run(t, "ip", "link", "set", "eth0", "netns", host.Name)
	host.Run(t, "sh", "-ec", "ip address add 192.0.2.1/24 dev eth0; ip link set eth0 up; ip route add default via 192.0.2.254")
	lan.Hosts[0] = host
	b := newBedIn(t, lan, 0, change...)
	wait.Until(t, "the host reaches its router", func() error {
		_, err := host.Output("ping", "-c1", "-W1", "192.0.2.254")
		return err
	})
	t.Logf("the kernel refuses to rewrite packets: %t", b.n.cfg.rewriteRefused)
	return b
}

// byTCPAndUDP returns a flow for each protocol.
func byTCPAndUDP(name string, in func(func() error) error, to, want string) []flow {
	return []flow{{name, in, "tcp4", "", to, want}, {name, in, "udp4", "", to, want}}
}

func TestUnprivilegedPublishedPorts(t *testing.T) {
	t.Parallel()
	for _, filtered := range []string{"0", "1"} {
		t.Run("br_netfilter="+filtered, func(t *testing.T) {
			t.Parallel()
			b := newUnprivilegedBed(t).ensure()
			setBridgeNetfilter(t, b.host, filtered)
			web, neighbour := b.publishes("172.16.0.10", ":80", tcp(8080, 80), udp(8080, 80)), b.attach("172.16.0.11")
			checkFlows(t, "", slices.Concat(
				byTCPAndUDP("the LAN", b.lan.Outside.Do, "192.0.2.1:8080", "172.16.0.10 192.0.2.254"),
				byTCPAndUDP("the host", b.host.Do, "127.0.0.1:8080", "172.16.0.10 172.16.0.1"),
				byTCPAndUDP("the publisher", web.in, "192.0.2.1:8080", "172.16.0.10 172.16.0.1"),
				byTCPAndUDP("a neighbour", neighbour.in, "172.16.0.10:80", "172.16.0.10 172.16.0.11"))...)
			expectServers(t, neighbour, map[string]string{"192.0.2.1:8080": "172.16.0.10", "172.16.0.1:8080": "172.16.0.10"})
			if guard, err := LookGuard(b.host.FD, b.cfg.Mode); err != nil || !guard.Complete() {
				t.Errorf("LookGuard returns %+v, %v", guard, err)
			}
		})
	}
}

// newUnprivilegedDNSBed returns a host on which both Stellar's DNS server and another one listen.
func newUnprivilegedDNSBed(t *testing.T, mode func(*Config)) *bed {
	t.Helper()
	b := newUnprivilegedBed(t, mode, func(c *Config) { c.DNS = true }).ensure()
	if port, err := b.n.RedirectDNS(); port != 147 || err != nil {
		t.Fatal(port, err)
	}
	serve(t, b.host.Do, "stellar", b.gateway()+":147")
	serve(t, b.host.Do, "other", ":53")
	return b
}

func TestUnprivilegedDNSPort(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newUnprivilegedDNSBed(t, mode)
		internal := staging
		internal.Internal = true
		b.setNetworks([]NetworkSpec{internal})
		b.setOwnDNS(true)
		server, ownPort := b.gateway()+":53", b.gateway()+":147"
		ordinary, confined := b.attach("172.16.0.2"), b.attach("172.31.240.1")
		b.lan.Outside.Run(t, "ip", "route", "add", b.gateway(), "via", "192.0.2.1")
		checkFlows(t, "", slices.Concat(
			byTCPAndUDP("a container", ordinary.in, server, "stellar 172.16.0.2"),
			byTCPAndUDP("a container", ordinary.in, ownPort, ""),
			byTCPAndUDP("an internal network", confined.in, server, "stellar 172.31.240.1"),
			byTCPAndUDP("an internal network", confined.in, "192.0.2.1:53", ""),
			byTCPAndUDP("the host", b.host.Do, server, "stellar "+b.gateway()),
			byTCPAndUDP("the LAN", b.lan.Outside.Do, server, ""),
			byTCPAndUDP("the LAN", b.lan.Outside.Do, "192.0.2.1:53", "other 192.0.2.254"))...)

		b.host.Run(t, "iptables", "-P", "INPUT", "DROP")
		if err := b.n.iptables.sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		expectServers(t, ordinary, map[string]string{server: "stellar"})
	})
}

// TestUnprivilegedDNSAfterRepair checks that a socket which was opened while the table was missing reaches Stellar's server again.
func TestUnprivilegedDNSAfterRepair(t *testing.T) {
	t.Parallel()
	b := newUnprivilegedDNSBed(t, func(*Config) {})
	var client net.Conn
	if err := b.attach("172.16.0.2").in(func() (err error) { client, err = net.Dial("udp4", "172.16.0.1:53"); return err }); err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	awaitServer := func(want string) {
		wait.Until(t, want+" answers", func() error {
			answer := make([]byte, 100)
			_, writeErr := client.Write([]byte("?"))
			deadlineErr := client.SetReadDeadline(time.Now().Add(time.Second))
			n, readErr := client.Read(answer)
			if !strings.HasPrefix(string(answer[:n]), want) {
				return errors.Join(fmt.Errorf("the answer is %q", answer[:n]), writeErr, deadlineErr, readErr)
			}
			return nil
		})
	}
	if err := b.n.filters.forgetUntranslatedDNS(); err != nil { // Only the repair may cause the next sweep.
		t.Fatal(err)
	}
	b.host.Run(t, "nft", "flush chain ip stellar dns-nat; flush chain ip stellar dns-socket")
	awaitServer("other")
	b.run()
	awaitServer("stellar")
}

// TestUnprivilegedDNSFirewallFix runs the command that `stellar check` prints for a firewall that drops the queries.
func TestUnprivilegedDNSFirewallFix(t *testing.T) {
	t.Parallel()
	b := newUnprivilegedDNSBed(t, func(*Config) {})
	c := b.attach("172.16.0.2")
	b.host.Run(t, "nft", "table inet filter { chain input { type filter hook input priority 0; policy drop; }; }")
	listed, err := firewall.ParseNFT([]byte(b.host.Run(t, "nft", "-j", "list", "ruleset")), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	query := firewall.Packet{In: b.n.cfg.Bridge, Src: c.spec.Addr, Dst: b.n.cfg.Gateway, Protocol: "udp", Port: dnsPort, DNS: true, Cluster: []netip.Prefix{b.cfg.Network}}
	b.host.Run(t, "sh", "-ec", listed.Fix(firewall.Hook{Family: "ip", Name: "input"}, []firewall.Packet{query}).Text)
	expectServers(t, c, map[string]string{"172.16.0.1:53": "stellar"})
}

func TestUnprivilegedOtherAgents(t *testing.T) {
	t.Parallel()
	b := newUnprivilegedBed(t).withUplink6().ensure().switchIPv6(prefixA)
	agent4, agent6 := "192.0.2.254:443", "["+lanRouter6+"]:443"
	if err := b.n.GuardPorts([]netip.AddrPort{netip.MustParseAddrPort(agent4), netip.MustParseAddrPort(agent6), netip.MustParseAddrPort("0.0.0.0:443")}); err != nil {
		t.Fatal(err)
	}
	b.lan.Outside.Run(t, "ip", "address", "add", "198.51.100.7/32", "dev", "lan")
	serveBoth(t, b.lan.Outside.Do, "outside", ":80", ":443")
	c := b.attach("172.16.0.2")
	checkFlows(t, "",
		flow{"an agent", c.in, "tcp4", "", agent4, ""},
		flow{"an agent", c.in, "tcp6", "", agent6, ""},
		flow{"another port of that node", c.in, "tcp6", "", "[" + lanRouter6 + "]:80", "outside " + lanHost6},
		flow{"a web server", c.in, "tcp4", "", "198.51.100.7:443", "outside 192.0.2.1"})
}

// TestUnprivilegedForwardedPorts calls forwarded ports at 127.0.0.1. They lead to one of Stellar's endpoints, to a container on
// Docker's bridge, and to another node. No neighbour may reach the host's own loopback services because of that.
func TestUnprivilegedForwardedPorts(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newUnprivilegedBed(t, mode).ensure()
		setBridgeNetfilter(t, b.host, "1")
		b.host.Run(t, "sh", "-ec", fmt.Sprintf("ip link add %[1]s type bridge; ip address add 10.7.0.128/20 dev %[1]s; ip link set %[1]s up", meshBridge))
		own, bridged := b.attach("172.16.0.2"), b.onBridge("10.7.0.2", "10.7.0.129")
		docker, transit := netip.MustParseAddr("10.7.0.129"), netip.MustParseAddr("172.16.7.255")
		b.host.Run(t, "ip", "route", "add", "172.16.4.0/22", "via", "192.0.2.254")
		b.lan.Outside.Run(t, "sh", "-ec", "ip address add 172.16.7.255/32 dev lan; ip route add 172.16.0.0/22 via 192.0.2.1")
		serve(t, own.in, "own", ":80")
		serve(t, bridged.in, "docker", ":80")
		serve(t, b.lan.Outside.Do, "remote", "172.16.7.255:80")
		serve(t, b.host.Do, "private", "127.0.0.1:7000")
		mustPing(t, bridged, "10.7.0.128")

		var spec portforward.Spec
		forward := func(port uint16, l portforward.Listener) {
			for _, p := range []publish.Port{tcp(port, 80), udp(port, 80)} {
				l.Ports = publish.Range{Port: p, Count: 1}
				spec.Listeners = append(spec.Listeners, l)
			}
		}
		forward(8001, portforward.Listener{Destination: portforward.Destination{Addr: own.spec.Addr}})
		forward(8002, portforward.Listener{Destination: portforward.Destination{Addr: docker,
			Delivery: portforward.Delivery{Addr: docker, Bridge: meshBridge, BridgePort: fmt.Sprint("veth", bridged.pid)}}})
		forward(8003, portforward.Listener{Destination: portforward.Destination{Addr: transit}, Remotes: []netip.Addr{transit}, Via: netip.MustParseAddr("192.0.2.254")})
		if err := errors.Join(b.n.SetPortForwards(t.Context(), spec), b.n.links.repairAll(t.Context())); err != nil {
			t.Fatal(err)
		}
		forwarded := slices.Concat(
			byTCPAndUDP("the host", b.host.Do, "127.0.0.1:8001", "own "+b.gateway()),
			byTCPAndUDP("the host", b.host.Do, "127.0.0.1:8002", "docker 10.7.0.128"),
			byTCPAndUDP("the host", b.host.Do, "127.0.0.1:8003", "remote 172.16.3.255"))
		checkFlows(t, "at first", forwarded...)

		const routeToHost = "ip address flush dev lo; sysctl -qw net.ipv4.conf.all.route_localnet=1; ip route add 127.0.0.1 via "
		b.lan.Outside.Run(t, "sh", "-ec", routeToHost+"192.0.2.1")
		bridged.run("sh", "-ec", routeToHost+"10.7.0.128")
		forbidden := append(byTCPAndUDP("the LAN", b.lan.Outside.Do, "127.0.0.1:7000", ""), byTCPAndUDP("Docker's container", bridged.in, "127.0.0.1:7000", "")...)
		b.host.Run(t, "sh", "-ec", "tc qdisc replace dev eth0 clsact; tc qdisc del dev eth0 clsact")
		checkFlows(t, "without the tc filter", forbidden...)
		if err := b.n.forwarding.sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		checkFlows(t, "after a repair", forwarded...)
		b.host.Run(t, "nft", "flush ruleset")
		checkFlows(t, "without nftables", forbidden...)

		if err := b.network().Cleanup(t.Context()); err != nil {
			t.Fatal(err)
		}
		if left := b.host.Run(t, "sh", "-c", "tc qdisc | grep clsact; grep -vx 0 /proc/sys/net/ipv4/conf/*/route_localnet; true"); left != "" {
			t.Errorf("Cleanup leaves:\n%s", left)
		}
	})
}
