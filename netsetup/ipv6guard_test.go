package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/nftsave"
	"stellar.io/stellar/internal/testx/wait"
)

var counterPackets = regexp.MustCompile(`counter packets (\d+)`)

// counted returns the sum of the counters that nft lists for an object.
func counted(t testing.TB, ns *testx.NetNS, object string) (total int) {
	t.Helper()
	for _, m := range counterPackets.FindAllStringSubmatch(ns.Run(t, "nft", "list "+object), -1) {
		n, _ := strconv.Atoi(m[1]) // digits
		total += n
	}
	return total
}

// forgeries6 are the IPv6 frames that no container may send.
func forgeries6(d door, own, victim netip.Addr, victimMAC net.HardwareAddr) []forgery {
	frame := func(packet []byte) []byte { return ethernet(d.hop, d.own, unix.ETH_P_IPV6, packet) }
	icmp := func(typ byte) []byte {
		return transport6(unix.IPPROTO_ICMPV6, own, victim, []byte{typ, 0, 0, 0, 0, 0, 0, 0})
	}
	legal := udp6(own, victim)
	list := []forgery{
		{"the neighbour's address", frame(udp6(own.Next(), victim))},
		{"an outside address", frame(udp6(netip.MustParseAddr(lanRouter6), victim))},
		{"its address in another prefix", frame(udp6(prefixB.Addr(unmapped(prefixA, own)), victim))},
		{"a link-local source", frame(udp6(IPv6Gateway, victim))},
		{"an unknown MAC", ethernet(d.hop, foreignMAC, unix.ETH_P_IPV6, legal)},
		{"a link-local destination", frame(udp6(own, IPv6Gateway))},
		{"multicast", frame(udp6(own, netip.IPv6LinkLocalAllNodes()))},
		{"an advertisement behind options", frame(packet6(unix.IPPROTO_DSTOPTS, own, victim, options6(unix.IPPROTO_ICMPV6), icmp(134)))},
		{"a first fragment without the TCP header", frame(packet6(unix.IPPROTO_FRAGMENT, own, victim, fragment6(unix.IPPROTO_TCP, 0, true), marker[:8]))},
		{"VLAN 0, forged", ethernet(d.hop, d.own, 0x8100, vlan(0, unix.ETH_P_IPV6, udp6(own.Next(), victim)))},
	}
	if isBridgeMAC(d.hop) {
		list = append(list,
			forgery{"past the host", ethernet(victimMAC, d.own, unix.ETH_P_IPV6, legal)},
			forgery{"VLAN 0", ethernet(d.hop, d.own, 0x8100, vlan(0, unix.ETH_P_IPV6, legal))})
	}
	for _, typ := range []byte{130, 133, 134, 135, 136, 137} {
		list = append(list, forgery{fmt.Sprint("ICMPv6 type ", typ), frame(packet6(unix.IPPROTO_ICMPV6, own, victim, icmp(typ)))})
	}
	return list
}

// TestIPv6Forged: no forged frame gets past the guard, from the bridge or a link of its own. As a
// control, each does without the guard.
func TestIPv6Forged(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		h := newDualHost(t, mode)
		setBridgeNetfilter(t, h.host, "0")
		h.grant(Grant{From: staging.Prefix, To: h.cfg.Network})
		h.host.Run(t, "nft", `table inet witness {
			chain prerouting { type filter hook prerouting priority -300; iifgroup 147 ip6 hoplimit 255 ip6 saddr != :: counter; }
		}`)
		arrived := watchContainers(t, h.web)
		passes := func(c *container, frame []byte) bool {
			before := counted(t, h.host, "table inet witness")
			arrived.count()
			c.raw(t, frame)
			return arrived.count() > 0 || counted(t, h.host, "table inet witness") > before
		}
		victim := prefixA.Addr(h.web.spec.Addr)
		for _, guarded := range []bool{true, false} {
			if !guarded {
				if err := h.n.filters.rules.Remove(); err != nil {
					t.Fatal(err)
				}
			}
			for _, c := range []*container{h.other, h.staged} {
				d, own := h.doorOf(c, "eth0", c.spec.Addr), prefixA.Addr(c.spec.Addr)
				for _, f := range forgeries6(d, own, victim, h.web.ep.MAC) {
					if !guarded {
						wait.Until(t, f.name+" without the guard", func() error { return expect(passes(c, f.frame), "it does not pass") })
					} else if passes(c, f.frame) {
						t.Errorf("%s from %s passes", f.name, c.spec.Addr)
					}
				}
			}
		}
	})
}

func expect(ok bool, otherwise string) error {
	if ok {
		return nil
	}
	return errors.New(otherwise)
}

// TestIPv6Uplinks: no packet from or to the cluster's prefix crosses an uplink, in either direction,
// whatever the routes and --allow-from say. As a control, each does without the rules.
func TestIPv6Uplinks(t *testing.T) {
	t.Parallel()
	h := newDualHost(t)
	h.setIngress(Ingress{Networks: []NetworkIngress{{Prefix: h.cfg.Network, AllowFrom: prefixes("0.0.0.0/0")}}})
	out, remote, hostAddr := h.lan.Outside, image("172.16.8.2"), h.n.cfg.hostAddr6(prefixA).String()
	out.Run(t, "sh", "-ec", "ip address add "+remote+" dev lan nodad; ip route add "+prefixA.String()+" via "+lanHost6)
	h.host.Run(t, "ip", "route", "add", remote, "via", lanRouter6)
	h.web.reaches6(lanRouter6)
	arrived := append(watchContainers(t, h.web), newCapture(t, out.FD, "lan"))
	h.host.Run(t, "nft", "table inet witness { chain input { type filter hook input priority 0; udp dport 7 counter; }; }")
	for _, guarded := range []bool{true, false} {
		if !guarded {
			h.host.Run(t, "nft", "flush chain ip6 stellar prerouting; flush chain ip6 stellar uplink-out")
		}
		for _, f := range []flow{
			{name: "to a container", in: out.Do, from: lanRouter6, to: h.web.addrIn(prefixA)},
			{name: "to the host's address in the prefix", in: out.Do, from: lanRouter6, to: hostAddr},
			{name: "from the prefix", in: out.Do, from: remote, to: lanHost6},
			{name: "from a container to the prefix", in: h.web.in, to: remote},
			{name: "from the host to the prefix", in: h.host.Do, from: lanHost6, to: remote},
		} {
			// Each capture also sees what its own namespace sends.
			seenAt := seen{arrived[1]}
			if f.to == h.web.addrIn(prefixA) {
				seenAt = arrived[:1]
			}
			crosses := func() bool {
				before := counted(t, h.host, "table inet witness")
				arrived.count()
				sendMarker(t, f)
				if f.to == hostAddr || f.to == lanHost6 {
					return counted(t, h.host, "table inet witness") > before
				}
				return seenAt.count() > 0
			}
			if !guarded {
				wait.Until(t, f.name+" without the rules", func() error { return expect(crosses(), "it does not cross") })
			} else if crosses() {
				t.Errorf("%s: it crosses", f.name)
			}
		}
	}
}

// sendMarker sends a datagram that captures count.
func sendMarker(t testing.TB, f flow) {
	t.Helper()
	err := f.in(func() error {
		c, err := net.DialUDP("udp6", &net.UDPAddr{IP: net.ParseIP(f.from)}, &net.UDPAddr{IP: net.ParseIP(f.to), Port: 7})
		if err != nil {
			return err
		}
		_, err = c.Write(marker)
		return errors.Join(ignoreErrno(err, unix.EPERM), c.Close()) // EPERM: the sender's own rules dropped it
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestIPv6Untranslated: a packet that escapes masquerading does not leave with its source in the prefix.
func TestIPv6Untranslated(t *testing.T) {
	t.Parallel()
	h := newDualHost(t)
	h.web.reaches6(lanRouter6)
	h.host.Run(t, "nft", "table ip6 raw { chain prerouting { type filter hook prerouting priority -300; udp dport 7 notrack; }; }")
	arrived, f := seen{newCapture(t, h.lan.Outside.FD, "lan")}, flow{in: h.web.in, to: lanRouter6}
	sendMarker(t, f)
	if arrived.count() > 0 {
		t.Error("it leaves")
	}
	h.host.Run(t, "nft", "flush chain ip6 stellar uplink-out")
	sendMarker(t, f)
	wait.Until(t, "it leaves without the rule", func() error { return atLeastOne(arrived.count()) })
}

// TestIPv6NoWayOut: without an IPv6 route or without masquerading, TCP and UDP are refused. The
// kernel alone would report an unreachable network, after a second or never.
func TestIPv6NoWayOut(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		unrouted := newBed(t, mode).ensure().switchIPv6(prefixA)
		untranslated := newBed(t, mode, func(c *Config) { c.Masquerade = false }).withUplink6().ensure().switchIPv6(prefixA)
		for name, b := range map[string]*bed{"no route": unrouted, "no masquerading": untranslated} {
			c, other := b.attach("172.16.0.2"), b.attach("172.16.0.3")
			serveBoth(t, other.in, "other", ":80")
			for _, filtered := range []string{"0", "1"} {
				setBridgeNetfilter(t, b.host, filtered)
				for _, network := range []string{"tcp6", "udp6"} {
					if _, err := call(c.in, network, "", "[2001:db8:9::9]:80"); !errors.Is(err, unix.ECONNREFUSED) {
						t.Errorf("%s, bridge-nf %s, %s: %v", name, filtered, network, err)
					}
				}
				checkFlows(t, name, inBothFamilies(flow{"a neighbour", c.in, "tcp", "", "172.16.0.3:80", "other 172.16.0.2"})...)
			}
		}
	})
}

// TestIPv6Iptables: containers pass an ip6tables whose policy is DROP, whenever that comes, and the
// exception goes with IPv6.
func TestIPv6Iptables(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"ip6tables-nft", "ip6tables-legacy"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			need.Programs(t, program)
			h := newDualHost(t)
			h.run()
			h.host.Run(t, program, "-w", "-P", "FORWARD", "DROP")
			excepted := func() error { return h.hostSays("-j STELLAR\n", program, "-w", "-S", "FORWARD") }
			wait.Until(t, "the exception", excepted)
			h.web.reaches6(h.other.addrIn(prefixA), lanRouter6, image(peerWeb))
			h.staged.reaches6(lanRouter6)
			listed := parseRuleset(h.host.Run(t, program, "-w", "-S"))
			if again := planForward(listed, h.n.iptables.acceptingIPv6(prefixA), false); again != "" {
				t.Errorf("%s lists the rules otherwise than they were written:\n%s", program, again)
			}
			h.switchIPv6(ula.Prefix{})
			if left := h.host.Run(t, program, "-w", "-S"); strings.Contains(left, forwardChain) {
				t.Errorf("IPv6 is off:\n%s", left)
			}
			h.switchIPv6(prefixA)
			if err := excepted(); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestIPv6Cleanup: nothing of the rules is left, also by an agent that never learned of IPv6.
func TestIPv6Cleanup(t *testing.T) {
	t.Parallel()
	need.Programs(t, "ip6tables-nft")
	h := newDualHost(t)
	h.publishes("172.16.0.9", ":80", tcp(8080, 80))
	h.host.Run(t, "ip6tables-nft", "-P", "FORWARD", "DROP")
	if err := errors.Join(h.n.iptables.sync(t.Context()), h.nextProcess().n.Cleanup(t.Context())); err != nil {
		t.Fatal(err)
	}
	if left := nftsave.Save(t, h.host); strings.Contains(strings.ToLower(left), "stellar") {
		t.Errorf("left:\n%s", left)
	}
}

// TestIPv6FailsClosed: when the kernel refuses a table's IPv6 counterpart, the change is made for IPv4,
// no IPv6 passes from or to containers, and they lose their addresses until the table can be written.
func TestIPv6FailsClosed(t *testing.T) {
	t.Parallel()
	h := newDualHost(t)
	serveBoth(t, h.web.in, "web", ":80")
	section := h.n.filters.keeper.Section("stellar-test", func() {}, rules.IPv4)
	refused := rules.Table{Family: rules.IPv4, Chains: []rules.Chain{{Name: "c", Rules: []rules.Rule{
		rules.NewRule("to no chain", rules.Only(rules.IPv6), rules.Goto("absent")),
	}}}}
	if err := section.Sync([]rules.Table{refused}, nil); err != nil {
		t.Fatal(err)
	}
	if err := h.hostSays("chain c", "nft", "list", "table", "ip", "stellar-test"); err != nil {
		t.Error(err)
	}
	arrived := watchContainers(t, h.web)
	for _, from := range []flow{{in: h.peer.Do, from: image(peerStaged)}, {in: h.staged.in}} {
		from.to = h.web.addrIn(prefixA)
		sendMarker(t, from)
		if arrived.count() > 0 {
			t.Errorf("a packet from %q arrives without the isolation rules", from.from)
		}
	}
	if g, err := LookGuard(h.host.FD, h.n.cfg.Mode); err != nil || !slices.Contains(g.Missing, "chain ip6 stellar "+layout.Isolation) {
		t.Errorf("LookGuard: %+v, %v", g, err)
	}
	h.run()
	wait.Until(t, "the addresses are gone", func() error {
		return errors.Join(h.hasIPv6(h.web, ula.Prefix{}), expect(h.n.IPv6().Reason != "", "the status has no reason"))
	})
	late := h.attach("172.16.0.4")
	h.expectIPv6(ula.Prefix{}, late)
	checkFlows(t, "IPv4", flow{"a new container", late.in, "tcp4", "", "172.16.0.2:80", "web 172.16.0.4"})

	if err := section.Remove(); err != nil {
		t.Fatal(err)
	}
	h.switchIPv6(prefixA)
	late.reaches6(h.web.addrIn(prefixA))
	if g, err := LookGuard(h.host.FD, h.n.cfg.Mode); err != nil || !g.Complete() {
		t.Errorf("LookGuard after the retry: %+v, %v", g, err)
	}
}
