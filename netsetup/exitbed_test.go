package netsetup

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/exitlock"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

const (
	homeAddress, exitAddress, remoteAddress = "192.0.2.1", "192.0.2.2", "192.0.2.3"
	remoteAddress6                          = "2001:db8:9::1"
	exitTunnel                              = "stellar-wg"
	mailBridge, otherBridge                 = "br-0123456789ab", "br-ba9876543210"
)

var (
	homeTransit = netip.MustParseAddr("172.16.3.255")
	exitTransit = netip.MustParseAddr("172.16.7.255")
)

// exitBed has a home behind a NAT, an exit node and a host on the internet. A veth pair stands for the tunnel. Both
// nodes have a strict rp_filter, and iptables drops their forwarded packets by default.
type exitBed struct {
	t              *testing.T
	home, server   *bed
	router, remote *testx.NetNS
	lock           *exitlock.Lock
	bridges        int
}

// newExitBed replaces each node's namespace by the result of newHost.
func newExitBed(t *testing.T, newHost func(testx.TB) *testx.NetNS) *exitBed {
	t.Helper()
	need.Programs(t, "nft", "iptables")
	lan := testx.NewSites(t, 3, 0)
	for i, setup := range []string{
		"ip address add 192.168.1.2/24 dev eth0; ip route add default via 192.168.1.1; " +
			"ip address add 2001:db8:1::2/64 dev eth0 nodad; ip -6 route add default via 2001:db8:1::1",
		"ip address add 192.0.2.2/32 dev eth0; ip route add 192.0.2.254 dev eth0; ip route add default via 192.0.2.254",
	} {
		host := newHost(t)
		lan.Hosts[i].Run(t, "ip", "link", "set", "eth0", "netns", host.Name)
		host.Run(t, "sh", "-ec", "ip link set eth0 up; sysctl -qw net.ipv4.conf.all.rp_filter=1; iptables -P FORWARD DROP; "+setup)
		lan.Hosts[i] = host
	}
	e := &exitBed{t: t, router: lan.Routers[0], remote: lan.Hosts[2]}
	lan.Hosts[0].Run(t, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	lan.Hosts[0].Run(t, "ip", "link", "add", exitTunnel, "type", "veth", "peer", "name", exitTunnel, "netns", lan.Hosts[1].Name)
	for i, peerSubnet := range []string{"172.16.4.0/22", "172.16.0.0/22"} {
		lan.Hosts[i].Run(t, "ip", "link", "set", exitTunnel, "address", "02:00:00:00:00:01", "arp", "off", "mtu", "1420", "up")
		lan.Hosts[i].Run(t, "ip", "route", "add", peerSubnet, "dev", exitTunnel)
	}
	withTunnel := func(c *Config) { c.Tunnel, c.Uplinks = exitTunnel, []string{exitTunnel} }
	e.home = newBedIn(t, lan, 0, withTunnel).ensure()
	e.server = newBedIn(t, lan, 1, withTunnel, func(c *Config) { c.Subnet = netip.MustParsePrefix("172.16.4.0/22") }).ensure()
	e.lock = exitlock.New(e.home.host.FD)
	t.Cleanup(e.lock.Close)

	e.router.Run(t, "ip", "address", "add", "2001:db8:1::1/64", "dev", "lan", "nodad")
	e.router.Run(t, "nft", `table inet watch { counter leaks {}; chain in { type filter hook prerouting priority -400; `+
		`iifname lan ip daddr `+remoteAddress+` counter name leaks; iifname lan ip6 daddr `+remoteAddress6+` counter name leaks; }; }`)
	serve(t, e.remote.Do, "remote", ":80")
	e.expect("the home", e.home.host.Do, remoteAddress+":80", "remote "+homeAddress)
	return e
}

// dockerContainer creates a bridge with Docker's rules, and a container on it. The nth container has the addresses
// 10.9.n.2 and fd09:n::2.
func (e *exitBed) dockerContainer(bridge string) *testx.NetNS {
	e.t.Helper()
	e.bridges++
	container := testx.NewNetNS(e.t)
	fill := strings.NewReplacer("BRIDGE", bridge, "CONTAINER", container.Name, "#", fmt.Sprint(e.bridges)).Replace
	e.home.host.Run(e.t, "sh", "-ec", fill(`
		ip link add BRIDGE up type bridge
		ip address add 10.9.#.1/24 dev BRIDGE
		ip address add fd09:#::1/64 dev BRIDGE nodad
		ip link add veth000000# up master BRIDGE type veth peer name eth0 netns CONTAINER
		iptables -A FORWARD -i BRIDGE -j ACCEPT
		iptables -A FORWARD -o BRIDGE -j ACCEPT
		nft 'table ip docker { chain out { type nat hook postrouting priority 100; ip saddr 10.9.#.0/24 oifname != BRIDGE masquerade; }; }'
		nft 'table ip docker { chain in { type nat hook prerouting priority -100; fib daddr type local tcp dport 800# dnat to 10.9.#.2:80; }; }'`))
	container.Run(e.t, "sh", "-ec", fill(`
		ip link set eth0 up
		ip address add 10.9.#.2/24 dev eth0
		ip address add fd09:#::2/64 dev eth0 nodad
		ip route add default via 10.9.#.1
		ip -6 route add default via fd09:#::1`))
	for _, gateway := range []string{"10.9.#.1", "fd09:#::1"} {
		wait.Until(e.t, "the container reaches its gateway", func() error {
			_, err := container.Output("ping", "-c1", "-W1", fill(gateway))
			return err
		})
	}
	return container
}

// exitSpec gives mailBridge and the home's subnet an exit.
func exitSpec() exitroute.Spec {
	return exitroute.Spec{
		Active: true, Tunnel: exitTunnel, Transit: homeTransit, DirectBridges: []string{otherBridge},
		Routed: exitroute.Sources{Bridges: []string{mailBridge}, Prefixes: []netip.Prefix{netip.MustParsePrefix("172.16.0.0/22")}},
	}
}

// apply sets up both nodes for the home's spec.
func (e *exitBed) apply(spec exitroute.Spec) {
	e.t.Helper()
	var home, server portforward.Spec
	if spec.Active {
		home.Exit = portforward.Exit{PolicyRouted: true, Gateway: exitTransit}
		server.Exit = portforward.Exit{Clients: []netip.Addr{homeTransit}}
	}
	e.setRole(e.server, server)
	e.setRole(e.home, home)
	e.applyLocks(spec)
}

func (e *exitBed) setRole(node *bed, spec portforward.Spec) {
	e.t.Helper()
	wait.Until(e.t, "the node applies its role", func() error { return node.n.SetPortForwards(e.t.Context(), spec) })
}

// applyLocks retries, because the kernel interrupts a dump when an address changes.
func (e *exitBed) applyLocks(spec exitroute.Spec) {
	e.t.Helper()
	wait.Until(e.t, "the home applies the locks", func() error {
		host, err := e.lock.Observe()
		if err != nil {
			return err
		}
		if spec.Local == nil {
			spec.Local = noderules.Outermost(append(exitroute.NonPublic(), host.OnLink...))
		}
		return e.lock.Apply(spec, host)
	})
}

// expect waits until a server of the function serve gives the answer.
func (e *exitBed) expect(who string, in func(func() error) error, to, want string, networks ...string) {
	e.t.Helper()
	if len(networks) == 0 {
		networks = []string{"tcp4", "udp4"}
	}
	for _, network := range networks {
		wait.Until(e.t, who+" calls "+to+" by "+network, func() error {
			answer, err := callClosed(in, network, "", to)
			if err == nil && answer != want {
				err = fmt.Errorf("the answer is %q, want %q", answer, want)
			}
			return err
		})
	}
}

// expectClosed fails the test if a server of the function serve answers.
func (e *exitBed) expectClosed(who string, in func(func() error) error, to string) {
	e.t.Helper()
	for _, network := range []string{"tcp4", "udp4"} {
		if answer, err := callClosed(in, network, "", to); err == nil {
			e.t.Errorf("%s gets the answer %q from %s by %s", who, answer, to, network)
		}
	}
}

// leaks returns the number of packets for the internet host that have reached the home's router since the last call.
// A ping precedes the count, so that earlier packets have arrived.
func (e *exitBed) leaks() string {
	e.t.Helper()
	wait.Until(e.t, "the home reaches its router", func() error {
		_, err := e.home.host.Output("sh", "-ec", "ping -c1 -W1 192.168.1.1; ping -c1 -W1 2001:db8:1::1")
		return err
	})
	return regexp.MustCompile(`packets (\d+)`).FindStringSubmatch(e.router.Run(e.t, "nft", "reset counter inet watch leaks"))[1]
}

// sendDatagram sends one datagram to port 9 of an address. A refusal by the kernel is no error.
func sendDatagram(in func(func() error) error, address string) {
	_ = in(func() error {
		conn, err := net.Dial("udp", net.JoinHostPort(address, "9"))
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write([]byte("?"))
		return err
	})
}
