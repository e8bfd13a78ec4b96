package netsetup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/nftsave"
	"stellar.io/stellar/internal/testx/wait"
)

// enter runs a function in a network namespace.
type enter = func(func() error) error

// dualHost has both families and three networks. A veth stands in for the tunnel, and the namespace
// peer for another node with its containers, and for a client.
type dualHost struct {
	*bed
	peer                   *testx.NetNS
	web, other, staged, db *container
}

// The IPv4 addresses behind the tunnel.
const (
	peerNode, peerWeb, peerStaged, peerClient = "172.16.4.1", "172.16.4.2", "172.31.240.65", "172.16.3.250"
)

// image returns the IPv6 address that belongs to an IPv4 address of a bed.
func image(v4 string) string {
	if v6, ok := map[string]string{"": "", "192.0.2.1": lanHost6, "192.0.2.254": lanRouter6}[v4]; ok {
		return v6
	}
	return prefixA.Addr(netip.MustParseAddr(v4)).String()
}

func newDualHost(t *testing.T, change ...func(*Config)) *dualHost {
	t.Helper()
	const tunnel = "stellar-wg"
	h := &dualHost{peer: testx.NewNetNS(t), bed: newBed(t, append(change, func(c *Config) {
		c.AgentPorts, c.Tunnel, c.Uplinks = agentPorts, tunnel, []string{tunnel}
	})...)}
	host := "ip link add " + tunnel + " type veth peer name eth0 netns " + h.peer.Name + "; ip link set " + tunnel + " up; ip address add fe80::1/64 nodad dev " + tunnel
	peer := "ip link set eth0 up; ip address add fe80::2/64 dev eth0 nodad; ip -6 route add default via fe80::1 dev eth0"
	for _, a := range []string{peerNode, peerWeb, peerStaged, peerClient} {
		host += fmt.Sprintf("; ip route add %s dev %s; ip route add %s via fe80::2 dev %[2]s", a, tunnel, image(a))
		peer += fmt.Sprintf("; ip address add %s dev eth0; ip address add %s dev eth0 nodad", a, image(a))
	}
	h.host.Run(t, "sh", "-ec", host)
	h.peer.Run(t, "sh", "-ec", peer+"; ip route add default via 192.0.2.1 dev eth0 onlink")
	h.withUplink6().ensure()
	h.grant(Grant{From: staging.Prefix, To: savedInternal.Prefix, Protocol: unix.IPPROTO_TCP, Port: 5432})
	h.setIngress(Ingress{Networks: []NetworkIngress{{Prefix: h.cfg.Network}}})
	err := errors.Join(h.n.GuardPorts([]netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:9642")}),
		h.n.SetNodeAddresses(t.Context(), []netip.Addr{netip.MustParseAddr(peerNode)}, nil, true))
	if err != nil {
		t.Fatal(err)
	}
	h.web, h.other = h.attach("172.16.0.2"), h.attach("172.16.0.3")
	h.switchIPv6(prefixA)
	h.staged, h.db = h.attach("172.31.240.2"), h.attach("172.31.224.2")
	return h
}

func (h *dualHost) grant(grants ...Grant) {
	h.setNetworks([]NetworkSpec{staging, savedInternal}, grants...)
}

func serveBoth(t testing.TB, in enter, name string, at ...string) {
	t.Helper()
	for _, a := range at {
		serveFamily(t, in, "4", name, a)
		serveFamily(t, in, "6", name, a)
	}
}

// flow is a connection and its result.
type flow struct {
	name              string
	in                enter
	network, from, to string
	want              string // the server's name and the client's address as it sees it; "": no answer
}

// inBothFamilies returns IPv4 flows together with their IPv6 images.
func inBothFamilies(flows ...flow) (out []flow) {
	for _, f := range flows {
		v6, to := f, netip.MustParseAddrPort(f.to)
		v6.from, v6.to = image(f.from), net.JoinHostPort(image(to.Addr().String()), fmt.Sprint(to.Port()))
		if name, seen, ok := strings.Cut(f.want, " "); ok {
			v6.want = name + " " + image(seen)
		}
		f.network, v6.network = f.network+"4", f.network+"6"
		out = append(out, f, v6)
	}
	return out
}

// checkFlows makes all connections at once.
func checkFlows(t testing.TB, when string, flows ...flow) {
	t.Helper()
	var wg sync.WaitGroup
	for _, f := range flows {
		wg.Go(func() {
			try := call
			if f.want == "" {
				try = callClosed
			}
			if got, err := try(f.in, f.network, f.from, f.to); got != f.want || f.want == "" && err == nil {
				t.Errorf("%s: %s by %s to %s: %q, %v; want %q", when, f.name, f.network, f.to, got, err, f.want)
			}
		})
	}
	wg.Wait()
}

// TestIPv6Protections: the same connections pass and fail in both families, also after the ruleset was
// saved and loaded, after a flush, and under the next agent.
func TestIPv6Protections(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		h := newDualHost(t, mode)
		out, peer := h.lan.Outside.Do, h.peer.Do
		h.lan.Outside.Run(t, "sh", "-ec", "ip route add 172.16.0.0/12 via 192.0.2.1; ip route add "+prefixA.String()+" via "+lanHost6)
		serveBoth(t, out, "outside", ":80")
		serveBoth(t, peer, "peer", ":80")
		serveBoth(t, h.host.Do, "host", ":53", ":80", ":9642")
		serveBoth(t, h.web.in, "web", ":80")
		serveBoth(t, h.staged.in, "staged", ":80")
		serveBoth(t, h.db.in, "db", ":80", ":5432")
		flows := inBothFamilies(
			flow{"same network", h.other.in, "udp", "", "172.16.0.2:80", "web 172.16.0.3"},
			flow{"masquerade", h.other.in, "tcp", "", "192.0.2.254:80", "outside 192.0.2.1"},
			flow{"masquerade in a named network", h.staged.in, "udp", "", "192.0.2.254:80", "outside 192.0.2.1"},
			flow{"other network", h.staged.in, "tcp", "", "172.16.0.2:80", ""},
			flow{"from the default network", h.web.in, "udp", "", "172.31.240.2:80", ""},
			flow{"granted port", h.staged.in, "tcp", "", "172.31.224.2:5432", "db 172.31.240.2"},
			flow{"other port", h.staged.in, "tcp", "", "172.31.224.2:80", ""},
			flow{"other protocol", h.staged.in, "udp", "", "172.31.224.2:5432", ""},
			flow{"against the grant", h.db.in, "tcp", "", "172.31.240.2:80", ""},
			flow{"out of an internal network", h.db.in, "tcp", "", "192.0.2.254:80", ""},
			flow{"internal network to the host", h.db.in, "tcp", "", "192.0.2.1:80", "host 172.31.224.2"},
			flow{"internal network to the host's resolver", h.db.in, "tcp", "", "192.0.2.1:53", ""},
			flow{"the host's resolver", h.staged.in, "tcp", "", "192.0.2.1:53", "host 172.31.240.2"},
			flow{"from outside", out, "tcp", "", "172.16.0.2:80", ""},
			flow{"the agent from outside", out, "tcp", "", "192.0.2.1:9642", "host 192.0.2.254"},
			flow{"the agent", h.web.in, "tcp", "", "192.0.2.1:9642", ""},
			flow{"the agent from a named network", h.staged.in, "tcp", "", "192.0.2.1:9642", ""},
			flow{"the agent from another node", peer, "tcp", peerNode, "192.0.2.1:9642", "host " + peerNode},
			flow{"the agent from another node's container", peer, "tcp", peerWeb, "192.0.2.1:9642", ""},
			flow{"to another node", h.web.in, "tcp", "", peerWeb + ":80", "peer 172.16.0.2"},
			flow{"to another node's other network", h.web.in, "tcp", "", peerStaged + ":80", ""},
			flow{"from another node", peer, "tcp", peerStaged, "172.31.240.2:80", "staged " + peerStaged},
			flow{"from another node's other network", peer, "tcp", peerWeb, "172.31.240.2:80", ""},
			flow{"granted from another node", peer, "tcp", peerStaged, "172.31.224.2:5432", "db " + peerStaged},
			flow{"from another node's host", peer, "tcp", peerNode, "172.31.240.2:80", "staged " + peerNode},
			flow{"a client", peer, "tcp", peerClient, "172.16.0.2:80", "web " + peerClient},
			flow{"a client beyond the cluster", peer, "tcp", peerClient, "192.0.2.254:80", ""})
		checkFlows(t, "at first", flows...)

		want := h.tables()
		h.load("flush ruleset\n" + nftsave.Save(t, h.host))
		checkFlows(t, "saved and loaded", flows...)
		if err := h.nextProcess().ensure().hasTables(want); err != nil {
			t.Errorf("the next agent: %v", err)
		}
		h.setIngress(Ingress{Networks: []NetworkIngress{{Prefix: h.cfg.Network}}})
		h.run()
		h.host.Run(t, "nft", "flush", "ruleset")
		wait.Until(t, "the repair", func() error { return h.hasTables(want) })
		checkFlows(t, "after a flush", flows...)
	})
}

// TestIPv6OtherAgents: a container that is masqueraded does not reach another node's agent, at any
// address.
func TestIPv6OtherAgents(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	agents := func(c *Config) { c.AgentPorts = []netip.AddrPort{netip.MustParseAddrPort("[::]:9642")} }
	here := newBedIn(t, lan, 0, agents).withUplink6().ensure().switchIPv6(prefixA)
	there := newBedIn(t, lan, 1, agents, func(c *Config) { c.Subnet = netip.MustParsePrefix("172.16.4.0/22") }).ensure().switchIPv6(prefixA)
	there.host.Run(t, "ip", "address", "add", "2001:db8:1::2/64", "dev", "eth0", "nodad")
	there.awaitDAD()
	if err := here.n.GuardPorts([]netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:9642")}); err != nil {
		t.Fatal(err)
	}
	c := here.attach("172.16.0.2")
	serveBoth(t, there.host.Do, "there", ":80", ":9642")
	serveBoth(t, lan.Outside.Do, "outside", ":9642")
	checkFlows(t, "",
		flow{"the agent", c.in, "tcp6", "", "[2001:db8:1::2]:9642", ""},
		flow{"another port", c.in, "tcp6", "", "[2001:db8:1::2]:80", "there " + lanHost6},
		flow{"that port of no node", c.in, "tcp6", "", "[" + lanRouter6 + "]:9642", "outside " + lanHost6},
		flow{"the agent from the node", here.host.Do, "tcp6", "", "[2001:db8:1::2]:9642", "there " + lanHost6})

	there.host.Run(t, "sysctl", "net.ipv6.conf.lo.disable_ipv6=1")
	if err := there.n.ipv6.sync(t.Context()); err != nil || !there.n.IPv6().Disabled {
		t.Fatalf("%+v, %v", there.n.IPv6(), err)
	}
	checkFlows(t, "the other node has declined IPv6",
		flow{"the agent", c.in, "tcp6", "", "[2001:db8:1::2]:9642", ""},
		flow{"another port", c.in, "tcp6", "", "[2001:db8:1::2]:80", "there " + lanHost6})
}

// TestIPv6Grants: a grant holds for packets with extension headers, for fragments and for ICMPv6, and its
// end cuts what is open.
func TestIPv6Grants(t *testing.T) {
	t.Parallel()
	h := newDualHost(t)
	h.grant(Grant{From: staging.Prefix, To: h.cfg.Network, Protocol: unix.IPPROTO_UDP, Port: 1000})
	from, to := prefixA.Addr(h.staged.spec.Addr), prefixA.Addr(h.web.spec.Addr)
	d, arrived := h.doorOf(h.staged, "eth0", h.staged.spec.Addr), watchContainers(t, h.web)
	for port, granted := range map[uint16]bool{1000: true, 1001: false} {
		udp := transport6(unix.IPPROTO_UDP, from, to, udpHeader(port))
		for name, packets := range map[string][][]byte{
			"plain":               {packet6(unix.IPPROTO_UDP, from, to, udp)},
			"destination options": {packet6(unix.IPPROTO_DSTOPTS, from, to, options6(unix.IPPROTO_UDP), udp)},
			"hop-by-hop options":  {packet6(unix.IPPROTO_HOPOPTS, from, to, options6(unix.IPPROTO_UDP), udp)},
			"fragments": {
				packet6(unix.IPPROTO_FRAGMENT, from, to, fragment6(unix.IPPROTO_UDP, 0, true), udp[:8]),
				packet6(unix.IPPROTO_FRAGMENT, from, to, fragment6(unix.IPPROTO_UDP, 8, false), udp[8:]),
			},
		} {
			for _, p := range packets {
				h.staged.raw(t, ethernet(d.hop, d.own, unix.ETH_P_IPV6, p))
			}
			if granted {
				wait.Until(t, name+" to the granted port", func() error { return atLeastOne(arrived.count()) })
				arrived.count() // the container's ICMP error quotes the packet
			} else if n := arrived.count(); n > 0 {
				t.Errorf("%s to another port: %d arrived", name, n)
			}
		}
	}
	if h.staged.ping(to.String()) == nil {
		t.Error("ping passes without a grant")
	}
	h.grant(Grant{From: staging.Prefix, To: h.cfg.Network, Protocol: unix.IPPROTO_ICMP}, Grant{From: staging.Prefix, To: h.cfg.Network, Protocol: unix.IPPROTO_UDP})
	h.staged.reaches6(to.String())

	serveFamily(t, h.web.in, "6", "172.16.0.2", ":80")
	client := dialUDP6(t, h.staged.in, netip.AddrPortFrom(to, 80).String())
	wait.Until(t, "an answer", func() error { return h.web.led(client) })
	h.grant()
	if err := client.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	for err := error(nil); err == nil; { // late answers from before
		_, err = client.Read(make([]byte, 100))
	}
	if h.web.ledWithin(500*time.Millisecond, client) == nil {
		t.Error("a connection outlives its grant")
	}
}

func atLeastOne(n int64) error {
	if n == 0 {
		return errors.New("nothing arrived")
	}
	return nil
}

func dialUDP6(t testing.TB, in enter, to string) (client net.Conn) {
	t.Helper()
	if err := in(func() (err error) { client, err = net.Dial("udp6", to); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() }) // UDP has nothing to flush
	return client
}

// packet6 is an IPv6 packet with the hop limit of neighbour discovery.
func packet6(next byte, src, dst netip.Addr, parts ...[]byte) []byte {
	payload := slices.Concat(parts...)
	return slices.Concat([]byte{0x60, 0, 0, 0}, port16(uint16(len(payload))), []byte{next, 255}, src.AsSlice(), dst.AsSlice(), payload)
}

// transport6 appends the marker to a header of UDP or ICMPv6, and fills in the checksum.
func transport6(protocol byte, src, dst netip.Addr, header []byte) []byte {
	b, at := slices.Concat(header, marker), 2
	if protocol == unix.IPPROTO_UDP {
		at = 6
	}
	binary.BigEndian.PutUint16(b[at:], ^sum(slices.Concat(src.AsSlice(), dst.AsSlice(), port16(uint16(len(b))), []byte{0, protocol}, b)))
	return b
}

func udpHeader(port uint16) []byte {
	return slices.Concat(port16(1000), port16(port), port16(uint16(8+len(marker))), []byte{0, 0})
}

func udp6(src, dst netip.Addr) []byte {
	return packet6(unix.IPPROTO_UDP, src, dst, transport6(unix.IPPROTO_UDP, src, dst, udpHeader(1000)))
}

// options6 is an options header with nothing but padding.
func options6(next byte) []byte { return []byte{next, 0, 1, 4, 0, 0, 0, 0} }

func fragment6(next byte, offset uint16, more bool) []byte {
	if more {
		offset |= 1
	}
	return slices.Concat([]byte{next, 0}, port16(offset), []byte{0, 0, 0, 7})
}
