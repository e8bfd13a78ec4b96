package netsetup

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// secondLAN connects the host, as 192.168.7.1, to a new namespace with 192.168.7.2.
func (b *bed) secondLAN(ifname string) *testx.NetNS {
	b.t.Helper()
	ns := testx.NewNetNS(b.t)
	b.host.Run(b.t, "sh", "-ec", fmt.Sprintf("ip link add %[1]s type veth peer name e netns %[2]s; ip address add 192.168.7.1/24 dev %[1]s; ip link set %[1]s up", ifname, ns.Name))
	ns.Run(b.t, "sh", "-ec", "ip address add 192.168.7.2/24 dev e; ip link set e up; ip route add default via 192.168.7.1")
	return ns
}

// answers waits until a server answers a client by TCP and UDP.
func answers(t *testing.T, in func(func() error) error, own, to string) {
	t.Helper()
	for _, network := range []string{"tcp4", "udp4"} {
		wait.Until(t, network+" to "+to, func() error {
			_, err := callClosed(in, network, own, to)
			return err
		})
	}
}

// noTransit fails if a packet from the second LAN reaches the first, even unanswered.
func (b *bed) noTransit(side *testx.NetNS, when string) {
	b.t.Helper()
	b.lan.Outside.Run(b.t, "nft", "add table ip seen; delete table ip seen; table ip seen { chain in { type filter hook prerouting priority 0; ip saddr 192.168.7.2 counter; }; }")
	_, _ = side.Output("ping", "-n", "-c", "1", "-W", "0.3", "192.0.2.254")
	if out := b.lan.Outside.Run(b.t, "nft", "list", "table", "ip", "seen"); !strings.Contains(out, "packets 0 ") {
		b.t.Errorf("%s: the host forwards between foreign interfaces", when)
	}
}

// TestSecondInterface: an interface that appears later, is renamed or is re-created carries
// container traffic and nothing else.
func TestSecondInterface(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		b.run()
		c := b.publishes("172.16.0.10", ":80", tcp(8080, 80), udp(8080, 80))
		works := func(side *testx.NetNS, ifname string) {
			t.Helper()
			wait.Until(t, "guard for "+ifname, func() error { return b.hostSays(`"`+ifname+`"`, "nft", "list", "set", "ip", layout.Table, "opened") })
			answers(t, side.Do, "", "192.168.7.1:8080")
			mustPing(t, c, "192.168.7.2")
			b.noTransit(side, ifname)
		}
		side := b.secondLAN("eth1.7")
		works(side, "eth1.7")
		b.host.Run(t, "sh", "-ec", "ip link set eth1.7 down; ip link set eth1.7 name lan0; ip link set lan0 up")
		works(side, "lan0")
		b.host.Run(t, "ip", "link", "delete", "lan0")
		works(b.secondLAN("lan0"), "lan0")
		b.quiet()
	})
}

// TestFlushedRuleset: without nftables rules and without an agent the host is no router, and the
// next process still knows which settings to restore.
func TestFlushedRuleset(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode)
		side := b.secondLAN("eth1")
		b.host.Run(t, "ip", "rule", "add", "from", "192.168.7.1", "lookup", "7")
		settings := func() string {
			return b.host.Run(t, "sh", "-ec", "ip rule; cd /proc/sys/net/ipv4/conf; grep . */forwarding */src_valid_mark; nft list ruleset")
		}
		before := settings()
		c := b.ensure().attach("172.16.0.2")
		b.host.Run(t, "nft", "flush", "ruleset")
		mustPing(t, c, "192.168.7.2")
		b.noTransit(side, "flushed")
		b.n = b.network()
		b.ensure().noTransit(side, "restarted")
		b.host.Run(t, "nft", "flush", "ruleset")
		if err := b.network().Cleanup(t.Context()); err != nil {
			t.Fatal(err)
		}
		if after := settings(); after != before {
			t.Errorf("before:\n%s\nafter cleanup:\n%s", before, after)
		}
	})
}

// TestOthersForwarding: an interface that the user made forward gets no way back from ours, and
// a host that becomes a router loses all our limits.
func TestOthersForwarding(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.host.Run(t, "sysctl", "net.ipv4.conf.eth0.forwarding=1")
	side := b.secondLAN("eth1")
	b.lan.Outside.Run(t, "ip", "route", "add", "192.168.7.0/24", "via", "192.0.2.1")
	serve(t, b.lan.Outside.Do, "outside", ":80")
	b.ensure().run()
	b.noTransit(side, "only eth0 is the user's")
	b.host.Run(t, "sysctl", "net.ipv4.ip_forward=1")
	answers(t, side.Do, "", "192.0.2.254:80")
	b.host.Run(t, "sysctl", "net.ipv4.conf.eth1.forwarding=0")
	b.publishes("172.16.0.10", ":80", tcp(8080, 80), udp(8080, 80))
	answers(t, side.Do, "", "192.168.7.1:8080")
	b.noTransit(side, "switched off on a router")
}

// TestOpenedBridge: frames still cross a bridge of the host that we made forward.
func TestOpenedBridge(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.Uplinks = []string{"br0"} })
	setBridgeNetfilter(t, b.host, "1")
	b.host.Run(t, "sh", "-ec", "ip link add br0 up type bridge; ip address add 192.168.7.1/24 dev br0")
	guests := []*testx.NetNS{testx.NewNetNS(t), testx.NewNetNS(t)}
	for i, ns := range guests {
		b.host.Run(t, "sh", "-ec", fmt.Sprintf("ip link add vm%d up master br0 type veth peer name e netns %s", i, ns.Name))
		ns.Run(t, "sh", "-ec", fmt.Sprintf("ip address add 192.168.7.1%d/24 dev e; ip link set e up", i))
	}
	serve(t, guests[1].Do, "guest", ":80")
	b.ensure()
	answers(t, guests[0].Do, "", "192.168.7.11:80")
}

// TestSourceRouting: a published port answers by the uplink that it was called on, also under a
// strict reverse path filter, and the host's filters see no mark of ours.
func TestSourceRouting(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		for _, tt := range []struct{ from, bridged string }{{"192.168.7.1", "0"}, {"192.168.7.0/24", "1"}} {
			b := newBed(t, mode)
			setBridgeNetfilter(t, b.host, tt.bridged)
			b.host.Run(t, "sysctl", "net.ipv4.conf.all.rp_filter=1")
			b.host.Run(t, "nft", "table ip host { chain f { type filter hook forward priority -300; meta mark != 0 drop; ct mark != 0 drop; }; }")
			b.ensure().run()
			b.publishes("172.16.0.10", ":80", tcp(8080, 80), udp(8080, 80))
			other := b.attach("172.16.0.11")
			side := b.secondLAN("eth1")
			side.Run(t, "ip", "address", "add", "198.51.100.9/32", "dev", "e")
			b.host.Run(t, "sh", "-ec", "ip route add default via 192.168.7.2 table 1007; ip rule add pref 100 from "+tt.from+" lookup 1007")

			answers(t, side.Do, "198.51.100.9", "192.168.7.1:8080")
			answers(t, side.Do, "", "192.168.7.1:8080")
			answers(t, b.lan.Outside.Do, "", "192.0.2.1:8080")
			answers(t, other.in, "", "192.168.7.1:8080")
			mustPing(t, other, "192.168.7.2")

			b.host.Run(t, "sh", "-ec", "{ echo delete table ip stellar; nft list table ip stellar; } | nft -f -")
			answers(t, side.Do, "198.51.100.9", "192.168.7.1:8080")

			b.host.Run(t, "ip", "rule", "del", "from", tt.from)
			wait.Until(t, "the copies are removed", func() error {
				if out := b.host.Run(t, "sh", "-ec", "ip rule; nft list tables"); strings.Contains(out, "fwmark") || strings.Contains(out, "replies") {
					return errors.New(out)
				}
				return b.hostSays("= 0", "sysctl", "net.ipv4.conf.eth1.src_valid_mark")
			})
		}
	})
}

// TestOthersBridges: where FORWARD drops, our containers do not reach those behind
// somebody else's bridge, but all that is reached by a link of the host.
func TestOthersBridges(t *testing.T) {
	t.Parallel()
	inModes(t, testOthersBridgesIn)
}

func testOthersBridgesIn(t *testing.T, mode func(*Config)) {
	t.Parallel()
	b := newBed(t, mode)
	b.host.Run(t, "iptables-nft", "-P", "FORWARD", "DROP")
	b.ensure()
	b.run()
	c := b.attach("172.16.0.2")
	behind := func(link, address string, bridge bool) {
		t.Helper()
		ns := testx.NewNetNS(t)
		b.host.Run(t, "ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", ns.Name)
		b.host.Run(t, "ip", "link", "set", link, "up")
		if bridge {
			b.host.Run(t, "ip", "link", "add", "br-"+link, "type", "bridge")
			b.host.Run(t, "ip", "link", "set", link, "master", "br-"+link)
			link = "br-" + link
			b.host.Run(t, "ip", "link", "set", link, "up")
		}
		b.host.Run(t, "ip", "address", "add", address+"1/24", "dev", link)
		ns.Run(t, "sh", "-ec", "ip address add "+address+"2/24 dev eth0; ip link set eth0 up; ip route add default via "+address+"1")
	}
	behind("internal", "198.51.100.", true)
	behind("card", "203.0.113.", false)
	b.host.Run(t, "ping", "-c", "1", "-W", pingTimeout, "198.51.100.2")
	b.host.Run(t, "sysctl", "net.ipv4.ip_forward=1") // as Docker does
	wait.Until(t, "the other card is reached", func() error {
		_, err := c.output("ping", "-n", "-c", "1", "-W", "1", "203.0.113.2")
		return err
	})
	if out, err := c.output("ping", "-n", "-c", "1", "-W", "1", "198.51.100.2"); err == nil {
		t.Errorf("a container of somebody else's network is reached: %s", out)
	}
}
