package netsetup

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/fastpath"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/faults"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// fastPair is two nodes on one link, with the default network and staging. Only the first may have
// the fast path, unless a test gives it to the second.
type fastPair struct {
	t    *testing.T
	a, b *bed
}

var (
	stagingOnB = NetworkSpec{Name: staging.Name, Prefix: staging.Prefix, Subnet: netip.MustParsePrefix("172.31.240.64/26")}
	subnetsOfA = []PlainSubnet{{Prefix: netip.MustParsePrefix("172.16.0.0/22")}, {Prefix: staging.Subnet}}
	subnetsOfB = []PlainSubnet{{Prefix: netip.MustParsePrefix("172.16.4.0/22")}, {Prefix: stagingOnB.Subnet}}
)

func fastPathOn(on bool) func(*Config) { return func(c *Config) { c.FastPath = on } }

func newFastPair(t *testing.T, mode func(*Config), onA, onB bool) *fastPair {
	t.Helper()
	t.Parallel()
	need.Programs(t, "nft", "tc")
	lan := testx.NewLAN(t, 2)
	uplink := func(c *Config) { c.Uplinks = []string{"eth0"} }
	p := &fastPair{t: t, a: newBedIn(t, lan, 0, mode, uplink, fastPathOn(onA))}
	p.b = newBedIn(t, lan, 1, mode, uplink, fastPathOn(onB), func(c *Config) { c.Subnet = subnetsOfB[0].Prefix })
	p.a.ensure().setNetworks([]NetworkSpec{staging})
	p.b.ensure().setNetworks([]NetworkSpec{stagingOnB})
	p.a.routeTo(subnetsOfB, "192.0.2.2")
	p.b.routeTo(subnetsOfA, "192.0.2.1")
	return p
}

func (b *bed) routeTo(subnets []PlainSubnet, via string) {
	b.t.Helper()
	var plain []PlainSubnet
	for _, s := range subnets {
		b.host.Run(b.t, "ip", "route", "replace", s.Prefix.String(), "via", via)
		plain = append(plain, PlainSubnet{Prefix: s.Prefix, Via: netip.MustParseAddr(via)})
	}
	b.host.Run(b.t, "ping", "-c", "1", "-W", pingTimeout, via) // an unknown neighbour is left to the host
	b.n.SetPlainSubnets(plain)
	if s := b.n.FastPath(); s.Reason != "" {
		b.t.Fatal(s.Reason)
	}
}

// server attaches a container that answers at port 80.
func (b *bed) server(addr string) *container {
	b.t.Helper()
	c := b.attach(addr)
	serve(b.t, c.in, addr, ":80")
	return c
}

// expect checks by TCP and UDP that a call is answered, and whether the bed's fast path carries it.
func (b *bed) expect(fast bool, from *container, to string) {
	b.t.Helper()
	for _, network := range []string{"udp", "tcp"} {
		before := b.settledPackets()
		if _, err := call(from.in, network, "", to); err != nil {
			b.t.Errorf("%s to %s by %s: %v", from.spec.Addr, to, network, err)
		} else if carried := b.n.FastPath().Packets - before; fast && carried < 2 || !fast && carried > 0 {
			b.t.Errorf("%s to %s by %s: the fast path has carried %d packets, want it used = %t", from.spec.Addr, to, network, carried, fast)
		}
	}
}

// settledPackets returns the counter once the last connection has closed.
func (b *bed) settledPackets() uint64 {
	for last := b.n.FastPath().Packets; ; {
		time.Sleep(50 * time.Millisecond)
		now := b.n.FastPath().Packets
		if now == last {
			return now
		}
		last = now
	}
}

func (b *bed) expectClosed(from *container, to string) {
	b.t.Helper()
	if answer, err := callWithin(300*time.Millisecond, from.in, "udp", "", to); err == nil {
		b.t.Errorf("%s reaches %s: %s", from.spec.Addr, to, answer)
	}
}

// onAndOff runs a test in both modes, with the fast path and without. The results must be the same.
func onAndOff(t *testing.T, test func(p *fastPair, on bool)) {
	t.Helper()
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		for _, on := range []bool{true, false} {
			t.Run(fmt.Sprint(on), func(t *testing.T) { test(newFastPair(t, mode, on, false), on) })
		}
	})
}

// TestFastPathCovers: it carries what is within a network, and leaves the rest to the rules.
func TestFastPathCovers(t *testing.T) {
	onAndOff(t, func(p *fastPair, on bool) {
		a := p.a
		first, named := a.server("172.16.0.2"), a.server("172.31.240.2")
		second, remote := a.server("172.16.0.3"), p.b.server("172.16.4.2")
		a.server("172.31.240.3")
		p.b.server("172.31.240.66")
		a.expect(on, first, "172.16.0.3:80")
		a.expect(on, first, "172.16.4.2:80")
		a.expect(on, remote, "172.16.0.2:80")
		a.expect(on, named, "172.31.240.3:80")
		a.expect(on, named, "172.31.240.66:80")
		if got := a.n.OnFastPath(first.spec.Addr, remote.spec.Addr, false); got != on || a.n.OnFastPath(first.spec.Addr, named.spec.Addr, false) {
			p.t.Errorf("OnFastPath = %t", got)
		}

		p.b.setNetworks([]NetworkSpec{stagingOnB}, Grant{From: a.cfg.Network, To: staging.Prefix}, Grant{From: staging.Prefix, To: a.cfg.Network})
		for from, to := range map[*container]string{first: "172.31.240.3:80", second: "172.31.240.66:80", named: "172.16.0.2:80", remote: "172.31.240.2:80"} {
			a.expectClosed(from, to) // by a alone
		}
		a.setNetworks([]NetworkSpec{staging}, Grant{From: a.cfg.Network, To: staging.Prefix})
		a.expect(false, first, "172.31.240.3:80")

		a.switchIPv6(prefixA)
		for _, c := range []*container{second, named} {
			serveFamily(p.t, c.in, "6", "six", "[::]:86")
		}
		a.expect(on, first, "["+second.addrIn(prefixA)+"]:86")
		a.expectClosed(named, "["+second.addrIn(prefixA)+"]:86")

		before := a.settledPackets()
		mustPing(p.t, first, "172.16.0.3", "172.16.4.2")
		if now := a.n.FastPath().Packets; now != before {
			p.t.Errorf("the fast path has carried %d packets of ICMP", now-before)
		}
	})
}

// TestFastPathPublishedPorts: a translated connection within a network needs conntrack in both directions.
func TestFastPathPublishedPorts(t *testing.T) {
	onAndOff(t, func(p *fastPair, on bool) {
		a := p.a
		client, early := a.attach("172.16.0.2"), a.publishes("172.16.0.3", ":80", tcp(8080, 80), udp(8080, 80))
		late, remote := a.server("172.16.0.4"), p.b.attach("172.16.4.2")
		serve(p.t, early.in, "private", ":81")
		if err := a.n.Publish(p.t.Context(), late.spec.Owner, late.spec.Addr, []publish.Port{tcp(8081, 80), udp(8081, 80)}); err != nil {
			p.t.Fatal(err)
		}
		for _, from := range []*container{client, early, remote} {
			a.expect(false, from, "192.0.2.1:8080")
			a.expect(false, from, "192.0.2.1:8081")
		}
		a.expect(false, remote, "172.16.0.3:80")
		a.expect(on, client, "172.16.0.3:81")
	})
}

// TestFastPathSources: forged sources pass neither from a container nor from the link.
func TestFastPathSources(t *testing.T) {
	onAndOff(t, func(p *fastPair, on bool) {
		a, t := p.a, p.t
		sender, victim, other := a.attach("172.31.240.2"), a.attach("172.31.240.3"), a.attach("172.31.240.4")
		victim.run("nft", "table ip quiet { chain output { type filter hook output priority 0; ip protocol icmp drop; }; }") // an error would quote the frame
		raw, seen := newPacketSocket(t, sender.ns.FD(), "eth0", 0), newCapture(t, victim.ns.FD(), "eth0")
		gateway, own, to := hostMACFor(sender.spec.Addr), sender.spec.Addr, victim.spec.Addr
		legal := udp4(own, to, 1000, 1000)
		for _, frame := range [][]byte{
			ethernet(gateway, foreignMAC, unix.ETH_P_IP, legal),
			ethernet(gateway, sender.ep.MAC, unix.ETH_P_IP, udp4(other.spec.Addr, to, 1000, 1000)),
			ethernet(gateway, other.ep.MAC, unix.ETH_P_IP, udp4(other.spec.Addr, to, 1000, 1000)),
			ethernet(gateway, sender.ep.MAC, unix.ETH_P_IP, udp4(netip.MustParseAddr("172.31.240.66"), to, 1000, 1000)),
			ethernet(gateway, sender.ep.MAC, unix.ETH_P_IP, udp4(own, to, dhcpServerPort, dhcpClientPort)),
			ethernet(gateway, sender.ep.MAC, 0x8100, vlan(5, unix.ETH_P_IP, legal)),
			ethernet(victim.ep.MAC, sender.ep.MAC, unix.ETH_P_IP, legal), // routed endpoints share no link
			ethernet(gateway, sender.ep.MAC, unix.ETH_P_IP, legal),
		} {
			raw.send(t, frame, 1)
		}
		var got int64
		wait.Until(t, "the legal frame arrives", func() error {
			got += seen.take()
			if got == 0 {
				return errors.New("none")
			}
			return nil
		})
		if carried := a.settledPackets(); got+seen.take() != 1 || on != (carried == 1) {
			t.Errorf("%d frames have arrived, %d by the fast path; want only the legal one", got, carried)
		}

		// encrypt=always, and then a peer that is a member no more.
		remote := p.b.attach("172.31.240.66")
		serve(t, victim.in, "victim", ":80")
		a.expect(on, remote, "172.31.240.3:80")
		blocked := []netip.Prefix{stagingOnB.Subnet}
		for _, block := range []func([]netip.Prefix) error{a.n.BlockPlainFrom, a.n.BlockPlainTo} {
			if err := block(blocked); err != nil {
				t.Fatal(err)
			}
			a.expectClosed(remote, "172.31.240.3:80")
			if err := block(nil); err != nil {
				t.Fatal(err)
			}
			a.expect(on, remote, "172.31.240.3:80")
		}
		a.n.SetPlainSubnets(nil)
		if err := a.n.SetIngress(t.Context(), Ingress{Networks: []NetworkIngress{{Prefix: staging.Prefix}}}); err != nil {
			t.Fatal(err)
		}
		a.expectClosed(remote, "172.31.240.3:80")
	})
}

// TestFastPathLifetime: it outlives its process, is adopted and repaired, follows addresses to their
// next owners, and is gone after Cleanup.
func TestFastPathLifetime(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		p := newFastPair(t, mode, true, true)
		a := p.a
		client, old, remote := a.attach("172.31.240.2"), a.server("172.31.240.3"), p.b.server("172.31.240.66")
		stop := traffic(t, client, remote)
		carried := a.awaitPackets()
		if err := a.n.Close(); err != nil {
			t.Fatal(err)
		}
		a.nextProcess().ensure()
		if err := stop(); err != nil {
			t.Error(err)
		}
		if s := a.n.FastPath(); s.Packets <= carried || s.Endpoints != 2 || s.Subnets != 2 {
			t.Errorf("the next process has %+v, the last one had carried %d", s, carried)
		}

		if err := a.n.Detach(t.Context(), old.spec.Owner); err != nil || a.n.FastPath().Endpoints != 1 {
			t.Fatalf("%+v: %v", a.n.FastPath(), err)
		}
		next := a.container("172.31.240.3")
		next.spec.Owner = owner("next")
		if _, _, err := a.n.Attach(t.Context(), next.spec); err != nil {
			t.Fatal(err)
		}
		serve(t, next.in, "next", ":80")
		a.expect(true, client, "172.31.240.3:80")

		a.run()
		for _, link := range []string{"eth0", client.ep.HostIfname} {
			// A change of a qdisc starts an audit. The kernel reports none for a tcx program, so the uplink needs one.
			a.onLink(link, func(c *nlx.Conn, index int) error {
				_, err := fastpath.Detach(c, index)
				return err
			})
			a.host.Run(t, "sh", "-ec", "tc qdisc replace dev "+link+" clsact; tc qdisc del dev "+link+" clsact")
			wait.Until(t, "the program is back", func() error {
				if !a.hasFastPath(link) {
					return errors.New("not on " + link)
				}
				return nil
			})
		}
		a.expect(true, client, "172.31.240.66:80")

		a.setNetworks(nil) // its endpoints are leftovers now
		a.expectClosed(client, "172.31.240.3:80")

		if err := p.b.network().Cleanup(t.Context()); err != nil {
			t.Fatal(err)
		}
		if p.b.hasFastPath("eth0") {
			t.Error("the uplink has the program after Cleanup")
		}
	})
}

// onLink calls fn with a connection to the host, and the index of one of its links.
func (b *bed) onLink(name string, fn func(c *nlx.Conn, index int) error) {
	b.t.Helper()
	c, err := nlx.Dial(netns.NsHandle(b.host.FD), unix.NETLINK_ROUTE)
	if err != nil {
		b.t.Fatal(err)
	}
	defer c.Close()
	l, err := c.LinkByName(name)
	if err == nil {
		err = fn(c, l.Index)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

// hasFastPath reports whether a link of the host runs the program, as a tc filter or by tcx.
func (b *bed) hasFastPath(name string) (has bool) {
	b.t.Helper()
	b.onLink(name, func(c *nlx.Conn, index int) error {
		attached, err := fastpath.Attached(c)
		has = attached[index] != 0
		return err
	})
	return has
}

func (b *bed) awaitPackets() (packets uint64) {
	b.t.Helper()
	wait.Until(b.t, "the fast path carries packets", func() error {
		packets = b.n.FastPath().Packets
		if packets == 0 {
			return errors.New("none")
		}
		return nil
	})
	return packets
}

// TestFastPathSwitch: a connection survives both switches behind a firewall that drops invalid packets.
// The stream takes its sequence numbers far from those that conntrack has seen.
func TestFastPathSwitch(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		p := newFastPair(t, mode, false, false)
		a := p.a
		a.host.Run(t, "nft", "table inet strict { chain forward { type filter hook forward priority 0; ct state invalid drop; }; }")
		client, server := a.attach("172.16.0.2"), p.b.attach("172.16.4.2")
		server.listen(7)
		conn, err := client.dial("tcp", server, 7, wait.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		for _, on := range []bool{false, true, false, true} {
			a.cfg.FastPath = on
			a.nextProcess().ensure().routeTo(subnetsOfB, "192.0.2.2")
			if err := echoes(conn, 16<<20); err != nil {
				t.Fatalf("fast path %t: %v", on, err)
			}
			if attached := a.hasFastPath("eth0"); on != (a.n.FastPath().Packets > 0) || on != attached {
				t.Errorf("fast path %t, attached %t: %+v", on, attached, a.n.FastPath())
			}
		}
	})
}

// echoes sends random data, and checks that it comes back.
func echoes(conn net.Conn, size int) error {
	data, back := make([]byte, size), make([]byte, size)
	_, _ = rand.Read(data) // never fails
	_ = conn.SetDeadline(time.Now().Add(wait.Timeout))
	sent := make(chan error, 1)
	go func() { _, err := conn.Write(data); sent <- err }()
	_, err := io.ReadFull(conn, back)
	if err = errors.Join(err, <-sent); err == nil && !bytes.Equal(data, back) {
		return errors.New("other data has come back")
	}
	return err
}

// TestFastPathMTU: the host must see a segment that is too large for the uplink, to tell its sender.
func TestFastPathMTU(t *testing.T) {
	p := newFastPair(t, routedMode, true, true)
	client, server := p.a.attach("172.16.0.2"), p.b.attach("172.16.4.2")
	server.listen(7)
	for _, b := range []*bed{p.a, p.b} {
		b.run()
		b.host.Run(t, "ip", "link", "set", "eth0", "mtu", "1300")
		wait.Until(t, "the fast path has the MTU", func() error {
			b.n.fast.mu.Lock()
			defer b.n.fast.mu.Unlock()
			if subnets := b.n.fast.path.Subnets(); len(subnets) == 0 || subnets[0].MTU != 1300 {
				return fmt.Errorf("%+v", subnets)
			}
			return nil
		})
	}
	conn, err := client.dial("tcp", server, 7, wait.Timeout)
	if err == nil {
		err = echoes(conn, 1<<20)
	}
	if route := client.run("ip", "route", "get", "172.16.4.2"); err != nil || !strings.Contains(route, "mtu 1300") {
		t.Errorf("%v; route: %s", err, route)
	}
}

// TestFastPathRefused: an uplink where another program has the filter's priority leaves its subnets to the host, and the status says why.
func TestFastPathRefused(t *testing.T) {
	p := newFastPair(t, routedMode, false, false)
	a := p.a
	a.host.Run(t, "sh", "-ec", "tc qdisc add dev eth0 clsact; tc filter add dev eth0 ingress pref 146 protocol arp bpf da bytecode '1,6 0 0 4294967295'")
	a.cfg.FastPath = true
	a.nextProcess().ensure().n.SetPlainSubnets([]PlainSubnet{{Prefix: subnetsOfB[0].Prefix, Via: netip.MustParseAddr("192.0.2.2")}})
	client := a.attach("172.16.0.2")
	a.server("172.16.0.3")
	p.b.server("172.16.4.2")
	a.expect(false, client, "172.16.4.2:80")
	a.expect(true, client, "172.16.0.3:80")
	if s := a.n.FastPath(); !strings.Contains(s.Excluded, "eth0 has tc filter bpf of priority 146") {
		t.Errorf("%+v", s)
	}
}

// TestFastPathDenied: without the system call, traffic takes the ordinary path and the status says why.
// The library caches its probes of the kernel, so the test has a process of its own.
func TestFastPathDenied(t *testing.T) {
	const inChild = "STELLAR_TEST_DENY_BPF"
	if os.Getenv(inChild) == "" {
		rerun(t, "^TestFastPathDenied$", inChild+"=1")
		return
	}
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_BPF, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Fatal(errno)
	}
	b := newBed(t, fastPathOn(true)).ensure()
	b.server("172.16.0.3")
	b.expect(false, b.attach("172.16.0.2"), "172.16.0.3:80")
	if s := b.n.FastPath(); s.Loaded || !strings.Contains(s.Reason, "the kernel refuses BPF") {
		t.Errorf("%+v", s)
	}
}

// rerun runs tests in another process.
func rerun(t *testing.T, tests, env string) {
	t.Helper()
	t.Parallel()
	need.Root(t)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run", tests)
	cmd.Env = append(os.Environ(), env)
	if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("--- PASS")) {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestProtectionsWithFastPath runs the other tests of the protections again, with the fast path on.
func TestProtectionsWithFastPath(t *testing.T) {
	const tests = "^Test(Forged|ForgedRouted|IPv6Forged|Grants|Revoked|Internal|NetworksRemoved|LeftoverInReusedPrefix|Ingress|BlockPlainFrom|Reach|NobodyElse|OthersAnswers)$"
	rerun(t, tests, faults.EnvFastPath+"=1")
}
