package integration

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// envNetem impairs each public link in each direction, such as "delay 150ms loss 3%".
const envNetem = "STELLAR_TEST_NETEM"

// lab is the internet of a test: a router, 192.0.2.254, that knows only public addresses, with nodes and NATs around it.
// Its nodes can reboot, move and change their addresses. example_test.go shows its use.
type lab struct {
	t     testing.TB
	lan   *testx.LAN // Outside is the router
	ports int
}

// lanSite is a switch behind a router, which has the first address of its /24.
type lanSite struct {
	internet *lab
	router   *testx.NetNS
	bridge   string
	prefix   string // the first three bytes, such as "192.168.1"
	port     string // the other end of the router's link wan
}

func newLab(t testing.TB) *lab {
	t.Helper()
	need.Programs(t, "ss")
	router := testx.NewNetNS(t)
	router.Run(t, "sh", "-ec", `sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0
		ip address add 192.0.2.254/32 dev lo; ip route add blackhole default
		ip address add 2001:db8::254/128 dev lo; ip -6 route add blackhole default`)
	return &lab{t: t, lan: &testx.LAN{Outside: router}}
}

func (in *lab) newPort() string {
	in.ports++
	return "port" + strconv.Itoa(in.ports)
}

// connect gives ns a new link with the address 192.0.2.host, and returns the router's end of it.
func (in *lab) connect(ns *testx.NetNS, link string, host int) (port string) {
	in.t.Helper()
	port = in.newPort()
	_, _ = ns.Output("ip", "link", "del", link) // there may be none
	in.lan.Outside.Run(in.t, "sh", "-ec", fmt.Sprintf(
		"ip link add %[1]s type veth peer name %[2]s netns %[3]s; ip link set %[1]s up; ip route replace 192.0.2.%[4]d dev %[1]s", port, link, ns.Name, host))
	if netem := os.Getenv(envNetem); netem != "" {
		in.lan.Outside.Run(in.t, "sh", "-ec", "tc qdisc add dev "+port+" root netem "+netem)
	}
	ns.Run(in.t, "sh", "-ec", fmt.Sprintf(
		"ip address add 192.0.2.%[2]d/32 dev %[1]s; ip link set %[1]s up; ip route add 192.0.2.254 dev %[1]s; ip route add default via 192.0.2.254", link, host))
	return port
}

// connectIPv6 adds IPv6 to a link of connect: ns gets address and a default route, and the router,
// 2001:db8::254, sends prefix there.
func (in *lab) connectIPv6(ns *testx.NetNS, link, port, address, prefix string) {
	in.t.Helper()
	ns.Run(in.t, "sh", "-ec", fmt.Sprintf(
		"ip address replace %[2]s/128 dev %[1]s nodad; ip address replace fe80::2/64 dev %[1]s nodad; ip -6 route replace default via fe80::254 dev %[1]s", link, address))
	in.lan.Outside.Run(in.t, "sh", "-ec", fmt.Sprintf("ip address replace fe80::254/64 dev %[1]s nodad; ip -6 route replace %[2]s via fe80::2 dev %[1]s", port, prefix))
}

// newSite creates the LAN 192.168.1.0/24 behind a NAT with the public address 192.0.2.host. It drops
// inbound connections.
func (in *lab) newSite(host int) *lanSite {
	in.t.Helper()
	s := in.newSwitch(testx.NewNetNS(in.t), "lan", "192.168.1")
	s.router.Run(in.t, "nft", `table ip home {
		chain out { type nat hook postrouting priority 100; oifname wan masquerade; }
		chain forwarded { type nat hook prerouting priority -100; }
		chain own { type filter hook input priority 0; iifname wan ct state new drop; }
	}`)
	s.setPublic(host)
	return s
}

// newSwitch adds a LAN to a router.
func (in *lab) newSwitch(router *testx.NetNS, bridge, prefix string) *lanSite {
	in.t.Helper()
	router.Run(in.t, "sh", "-ec", fmt.Sprintf(
		"sysctl -qw net.ipv4.ip_forward=1; ip link add %[1]s address 02:00:00:00:00:01 type bridge; ip address add %[2]s.1/24 dev %[1]s; ip link set %[1]s up", bridge, prefix))
	return &lanSite{internet: in, router: router, bridge: bridge, prefix: prefix}
}

// setPublic gives the site the public address 192.0.2.host. The router forgets its connections.
func (s *lanSite) setPublic(host int) {
	s.internet.t.Helper()
	s.port = s.internet.connect(s.router, "wan", host)
	s.router.Run(s.internet.t, "conntrack", "-F")
}

// forwardTo turns the site into a cloud's 1:1 NAT for 192.168.1.host.
func (s *lanSite) forwardTo(host int) {
	s.internet.t.Helper()
	s.router.Run(s.internet.t, "nft", fmt.Sprintf("add rule ip home forwarded iifname wan dnat to 192.168.1.%d", host))
}

// newNode creates a host with containerd, without a link and without an agent. Nodes are
// named a, b, c, … in the order of their creation.
func (in *lab) newNode(o nodeOptions) *node {
	in.t.Helper()
	newNetNS := testx.NewNetNS
	if o.userns {
		newNetNS = testx.NewUnprivilegedNetNS
	}
	host := newNetNS(in.t)
	in.lan.Hosts = append(in.lan.Hosts, host)
	wgName := fmt.Sprintf("wg%d-%d", os.Getpid(), tunnels.Add(1))
	stopWG := host.WireGuard(in.t, wgName)
	o.config += fmt.Sprintf("\n[tunnel]\ninterface = %q", wgName)
	n := newNode(in.t, in.lan, len(in.lan.Hosts)-1, o)
	n.lab, n.wgName, n.stopWG = in, wgName, stopWG
	return n
}

// startServerAndHome forms the cluster that most users have: a server at the public address 192.0.2.1, and a machine
// at 192.168.1.12 in a home whose NAT has the address 192.0.2.10.
func (in *lab) startServerAndHome(o nodeOptions) (server, home *node, site *lanSite) {
	in.t.Helper()
	site = in.newSite(10)
	server, home = in.newNode(o).atPublic(1), in.newNode(o).atSite(site, 12)
	server.initCluster()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	return server, home, site
}

// atPublic connects the machine, or moves it, to the public address 192.0.2.host.
func (m *node) atPublic(host int) *node {
	m.wire = func() { m.port = m.lab.connect(m.host, "eth0", host) }
	m.wire()
	return m
}

// atSite connects the machine, or moves it, to the address number host of a site.
func (m *node) atSite(s *lanSite, host int) *node {
	m.wire = func() {
		m.port = m.lab.newPort()
		_, _ = m.host.Output("ip", "link", "del", "eth0") // there may be none
		s.router.Run(m.t, "sh", "-ec", fmt.Sprintf(
			"ip link add %[1]s type veth peer name eth0 address 02:00:00:00:01:%[3]x netns %[2]s; ip link set %[1]s master %[4]s up", m.port, m.host.Name, m.name[0], s.bridge))
		m.host.Run(m.t, "sh", "-ec", fmt.Sprintf("ip address add %[1]s.%[2]d/24 dev eth0; ip link set eth0 up; ip route add default via %[1]s.1", s.prefix, host))
	}
	m.wire()
	return m
}

// joinAt joins the cluster of server by an address or name, with a new token.
func (m *node) joinAt(server *node, address string) {
	m.t.Helper()
	m.cli("cluster", "join", address, "--token-file", writeConfig(m.t, server.token()))
	m.awaitReady()
}

// serve starts a container that comes back at each boot.
func (m *node) serve(id string, labels ...string) endpoint {
	m.t.Helper()
	m.containers = append(m.containers, id)
	return m.start(id, labels...)
}

// powerOff is a power failure: no peer is told, the kernel forgets everything and the disk stays.
func (m *node) powerOff() {
	m.t.Helper()
	if m.folders == "" {
		m.cutPower()
		return
	}
	m.powerOffEngine()
	if m.daemon != nil {
		m.daemon.stop(syscall.SIGKILL)
	}
}

// cutPower is the part of powerOff that concerns the kernel, the agent and the containers of serve. containerd keeps running.
func (m *node) cutPower() {
	m.t.Helper()
	m.host.Run(m.t, "ip", "link", "del", "eth0")
	_ = m.stopAgent(syscall.SIGKILL) // the error is the signal
	m.killDNS()
	m.stopWG()
	for _, id := range m.containers {
		if err := m.containerd.KillTask("default", id); err != nil {
			m.t.Fatal(err)
		}
	}
	// ss ends the orphaned sockets, which would send their FINs after the boot.
	m.host.Run(m.t, "sh", "-c", `for l in $(ip -br link | sed 's/[@ ].*//' | grep -vx lo); do ip link del $l; done
		ip route flush proto 147 table all; ip rule flush protocol 147; ip -4 address flush dev lo; ip address add 127.0.0.1/8 dev lo
		ip -6 route flush proto 147 table all; ip -6 rule flush protocol 147; ip -6 address flush dev lo scope global
		nft flush ruleset; ss -tK; conntrack -F; true`)
	run := filepath.Join(m.dir, "run")
	if err := errors.Join(external.Mounts(run).Clean(), os.RemoveAll(run)); err != nil {
		m.t.Fatal(err)
	}
}

// killDNS kills this node's DNS server.
func (n *node) killDNS() { n.signalDNS(syscall.SIGKILL) }

func (n *node) signalDNS(sig syscall.Signal) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, file := range files {
		cmdline, _ := os.ReadFile(file) // empty if the process has ended
		if bytes.Contains(cmdline, []byte("\x00dns\x00serve\x00--socket\x00"+n.dir+"/")) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			_ = syscall.Kill(pid, sig)
		}
	}
}

// powerOn boots a machine that was switched off, at the place where it was last connected. It
// does not wait for a leader. Docker starts after the agent.
func (m *node) powerOn() {
	m.t.Helper()
	m.powerOnWithoutDocker()
	if m.daemon != nil {
		m.daemon.start(m)
	}
}

// powerOnWithoutDocker starts containerd before the agent, so the containers may start without a network.
func (m *node) powerOnWithoutDocker() {
	m.t.Helper()
	if m.folders != "" {
		if err := m.containerd.Start(); err != nil {
			m.t.Fatal(err)
		}
	}
	m.restorePower()
}

// restorePower undoes cutPower.
func (m *node) restorePower() {
	m.t.Helper()
	m.wire()
	m.boot()
}

// boot is powerOn for a machine that has its links.
func (m *node) boot() {
	m.t.Helper()
	m.stopWG = m.host.WireGuard(m.t, m.wgName)
	m.startAgent()
	for _, id := range m.containers {
		if err := m.containerd.StartTask("default", id); err != nil {
			m.t.Fatal(err)
		}
	}
}

// awaitPacket waits until a TCP handshake from the container gets an answer from addr. It probes
// ten times a second, so the time of its return is a measurement.
func (n *node) awaitPacket(id, addr string) {
	n.t.Helper()
	pid, target := n.pidOf(id), netip.AddrPortFrom(netip.MustParseAddr(addr), 9).String()
	interval := 100 * time.Millisecond
	if os.Getenv(envNetem) != "" {
		interval = time.Second // longer than the round trip
	}
	for deadline := time.Now().Add(2 * wait.Timeout); ; {
		next := time.Now().Add(interval)
		var err error
		inside(n.t, pid, func() error {
			_, err = net.DialTimeout("tcp4", target, interval) // nothing listens there
			return nil
		})
		if errors.Is(err, syscall.ECONNREFUSED) {
			return
		}
		if time.Now().After(deadline) {
			routes, _ := n.run("route", "ls", "-o", "wide")
			n.t.Fatalf("%s on %s does not reach %s: %v\n%s\n%s", id, n.name, addr, err, strings.TrimSpace(routes), n.tail())
		}
		time.Sleep(time.Until(next))
	}
}
