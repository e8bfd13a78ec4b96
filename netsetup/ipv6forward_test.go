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

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// farServer6 is behind the LAN's router, so only a default route leads there.
const farServer6 = "2001:db8:9::9"

// advertiser makes the bed's Outside an IPv6 router, and returns a function that sends one router
// advertisement with the LAN's prefix. It answers no solicitation, so a lost route stays lost.
func (b *bed) advertiser() (advertise func(lifetime time.Duration)) {
	b.t.Helper()
	b.lan.Outside.Run(b.t, "sh", "-ec", "sysctl net.ipv6.conf.all.forwarding=1; ip address add "+lanRouter6+"/64 dev lan nodad; ip address add "+farServer6+"/128 dev lo")
	b.awaitDAD()
	var fd, index int
	err := b.lan.Outside.Do(func() error {
		lan, err := net.InterfaceByName("lan")
		if err != nil {
			return err
		}
		index = lan.Index
		if fd, err = unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6); err != nil {
			return err
		}
		b.t.Cleanup(func() { _ = unix.Close(fd) }) // nothing is buffered
		return errors.Join(unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255), unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_LOOP, 0))
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return func(lifetime time.Duration) {
		seconds, hour := uint16(lifetime.Seconds()), []byte{0, 0, 0x0e, 0x10}
		packet := slices.Concat( // RFC 4861, 4.2 and 4.6.2
			[]byte{134, 0, 0, 0, 64, 0}, port16(seconds), make([]byte, 8),
			[]byte{3, 4, 64, 0xc0}, hour, hour, make([]byte, 4), netip.MustParseAddr("2001:db8:1::").AsSlice())
		if err := unix.Sendto(fd, packet, 0, &unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(index)}); err != nil {
			b.t.Error(err)
		}
	}
}

func (b *bed) learnedRoute() error {
	return b.hostSays("proto ra", "ip", "-6", "route", "show", "default")
}

// keepsLearnedRoute checks that the host's default route from router advertisements outlasts IPv6 going
// on and off, and that the host still follows advertisements. restart, if not nil, restarts the
// program that handles them.
func (b *bed) keepsLearnedRoute(advertise func(time.Duration), restart func()) {
	b.t.Helper()
	learn := func() {
		b.t.Helper()
		wait.Until(b.t, "the host learns its route and address", func() error {
			advertise(30 * time.Minute)
			return errors.Join(b.learnedRoute(), b.hostSays("2001:db8:1:", "ip", "-6", "address", "show", "dev", "eth0", "-tentative"))
		})
	}
	kept := func(when string) {
		b.t.Helper()
		if err := b.learnedRoute(); err != nil {
			b.t.Fatalf("%s: %v", when, err)
		}
	}
	learn()
	c := b.ensure().attach("172.16.0.2")
	b.switchIPv6(prefixA).run()
	kept("after on")
	c.reaches6(farServer6)
	wait.Until(b.t, "the router withdraws the route", func() error {
		advertise(0)
		return noOutput(b.host.Output("ip", "-6", "route", "show", "default"))
	})
	if restart != nil {
		restart()
	}
	learn()
	mustPing(b.t, c, farServer6)
	b.switchIPv6(ula.Prefix{})
	kept("after off")
}

// TestIPv6KeepsLearnedRoute: where the kernel handles router advertisements, all.forwarding=1 would
// delete the route at once.
func TestIPv6KeepsLearnedRoute(t *testing.T) {
	t.Parallel()
	inForwardingModes(t, func(t *testing.T, _ string, use func(*bed) *bed) {
		b := use(newBed(t))
		// To restore this value is a write that deletes learned routes, too.
		b.host.Run(t, "sh", "-ec", "ip link add guests type bridge; sysctl net.ipv6.conf.guests.forwarding=1")
		b.keepsLearnedRoute(b.advertiser(), nil)
	})
}

// secondLAN6 connects the host, as 2001:db8:7::1, to a new namespace with 2001:db8:7::2. It has no IPv4.
func (b *bed) secondLAN6(ifname string) *testx.NetNS {
	b.t.Helper()
	ns := testx.NewNetNS(b.t)
	ns.Run(b.t, "sysctl", "net.ipv6.conf.default.accept_dad=0")
	b.host.Run(b.t, "sh", "-ec", fmt.Sprintf(`ip link add %[1]s type veth peer name e netns %[2]s; sysctl net.ipv6.conf.%[1]s.accept_dad=0
		ip link set %[1]s up; ip address add 2001:db8:7::1/64 dev %[1]s`, ifname, ns.Name))
	ns.Run(b.t, "sh", "-ec", "ip link set e up; ip address add 2001:db8:7::2/64 dev e; ip -6 route add default via 2001:db8:7::1")
	return ns
}

// transit6 reports whether a packet from the second LAN reaches the first, even unanswered.
func (b *bed) transit6(side *testx.NetNS) bool {
	b.t.Helper()
	b.lan.Outside.Run(b.t, "nft", "add table ip6 seen; delete table ip6 seen; table ip6 seen { chain in { type filter hook prerouting priority 0; ip6 saddr 2001:db8:7::2 counter; }; }")
	side.Run(b.t, "ping", "-n", "-c", "1", "-W", pingTimeout, "2001:db8:7::1") // both neighbours are known then
	b.host.Run(b.t, "ping", "-n", "-c", "1", "-W", pingTimeout, lanRouter6)
	_, _ = side.Output("ping", "-n", "-c", "1", "-W", "0.2", lanRouter6) // it is never answered
	return !strings.Contains(b.lan.Outside.Run(b.t, "nft", "list", "table", "ip6", "seen"), "packets 0 ")
}

// TestIPv6Forwarding: an uplink that comes later carries containers' traffic and nothing else, until
// another program wants the host to forward.
func TestIPv6Forwarding(t *testing.T) {
	t.Parallel()
	inForwardingModes(t, func(t *testing.T, sysctl string, use func(*bed) *bed) {
		b := use(newBed(t, routedMode)).withUplink6().switchIPv6(prefixA).ensure()
		if got := b.n.IPv6().Forwarding; got != sysctl {
			t.Fatalf("the host forwards by %q", got)
		}
		b.run()
		c, side := b.attach("172.16.0.2"), b.secondLAN6("eth1")
		mustPing(t, c, lanRouter6, "2001:db8:7::2")
		if got := b.host.Run(t, "sysctl", "-n", "net.ipv6.conf.eth1.forwarding", "net.ipv6.conf.eth1.accept_ra"); got != "0\n1\n" {
			t.Errorf("the later uplink takes no router advertisements: forwarding and accept_ra are %q", got)
		}
		if b.transit6(side) {
			t.Error("the host forwards between foreign interfaces")
		}
		b.host.Run(t, "sysctl", "net.ipv6.conf.all.forwarding=1")
		wait.Until(t, "the other program's packets pass", func() error {
			if !b.transit6(side) {
				return errors.New("dropped")
			}
			return nil
		})
		c.reaches6(lanRouter6)
		b.switchIPv6(ula.Prefix{})
		if !b.transit6(side) {
			t.Error("off has ended another program's forwarding")
		}
	})
}

// TestIPv6ForwardingIsRestored: a later process knows what its predecessor has switched on, also without
// the nftables tables, and keeps it restricted.
func TestIPv6ForwardingIsRestored(t *testing.T) {
	t.Parallel()
	inForwardingModes(t, func(t *testing.T, _ string, use func(*bed) *bed) {
		b := use(newBed(t)).withUplink6()
		side := b.secondLAN6("eth1")
		b.host.Run(t, "sysctl", "net.ipv6.conf.eth1.forwarding=1", "net.ipv6.conf.eth1.accept_ra=2", "net.ipv6.conf.default.accept_ra=0")
		clean := b.hostIPv6()
		off := b.ensure().hostIPv6()

		b.switchIPv6(prefixA).host.Run(t, "nft", "flush", "ruleset")
		if b.transit6(side) {
			t.Error("without the tables, the host forwards between foreign interfaces")
		}
		b.nextProcess().ensure().host.Run(t, "sh", "-ec", "while ip -6 rule del pref 32765 2>/dev/null; do :; done")
		if b.transit6(side) {
			t.Error("without the routing rules, the host forwards between foreign interfaces")
		}
		b.switchIPv6(ula.Prefix{}).expectHostIPv6(off, "after a restart and off")

		b.switchIPv6(prefixA).host.Run(t, "ip", "address", "del", b.n.cfg.hostAddr6(prefixA).String()+"/128", "dev", "lo")
		b.nextProcess().ensure().expectHostIPv6(off, "after a restart without the host's address")

		b.switchIPv6(prefixA)
		b.cfg = Config{HostNS: b.cfg.HostNS} // as `stellar agent cleanup` has it
		if err := b.nextProcess().n.Cleanup(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.expectHostIPv6(clean, "after the cleanup")
	})
}

// TestIPv6SourceRouting: a published port answers by the uplink that it was called on.
func TestIPv6SourceRouting(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		const client = "2001:db8:8::8"
		b := newBed(t, mode).withUplink6().switchIPv6(prefixA).ensure()
		b.run()
		listenTCP6(t, b.publishes("172.16.0.10", ":80", tcp(8080, 80)).in, "80")
		side := b.secondLAN6("eth1")
		side.Run(t, "ip", "address", "add", client+"/128", "dev", "e")
		b.host.Run(t, "sh", "-ec", "ip -6 route add default via 2001:db8:7::2 table 1007; ip -6 rule add pref 100 from 2001:db8:7::/64 lookup 1007")
		wait.Until(t, "the rules for replies", func() error { return b.hostSays("2001:db8:7::1", "nft", "list", "table", "ip6", "stellar") })
		if err := errors.Join(connectTCP6(side.Do, client, "2001:db8:7::1", "8080"), connectTCP6(b.lan.Outside.Do, "", lanHost6, "8080")); err != nil {
			t.Error(err)
		}
		b.switchIPv6(ula.Prefix{})
		if err := noOutput(b.host.Output("sh", "-c", "{ ip -6 rule; nft list tables; } | grep -e 'proto 147' -e replies; :")); err != nil {
			t.Error(err)
		}
	})
}
