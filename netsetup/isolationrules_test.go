package netsetup

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/ipam"
)

// pair is two nodes of different modes, each with containers of the first network and of
// staging, and one that is in both.
type pair struct {
	t              *testing.T
	here, there    *bed
	first, staging []*container // two here, one there
	both           *container   // here; its interfaces are eth0 in the first network and eth1 in staging
}

func newPair(t *testing.T, here ipam.Mode, bridged string) *pair {
	t.Helper()
	lan := testx.NewLAN(t, 2)
	for _, h := range lan.Hosts {
		setBridgeNetfilter(t, h, bridged)
	}
	p := &pair{t: t}
	p.here = newBedIn(t, lan, 0, func(c *Config) { c.Mode = here }).ensure()
	p.there = newBedIn(t, lan, 1, func(c *Config) {
		c.Mode = ipam.ModeBridge + ipam.ModeRouted - here
		c.Subnet = netip.MustParsePrefix("172.16.4.0/22")
	}).ensure()
	p.grant()
	for _, r := range [][3]string{{"0", "172.16.4.0/22", "192.0.2.2"}, {"0", "172.31.240.64/26", "192.0.2.2"}, {"1", "172.16.0.0/22", "192.0.2.1"}, {"1", "172.31.240.0/26", "192.0.2.1"}} {
		lan.Hosts[r[0][0]-'0'].Run(t, "ip", "route", "add", r[1], "via", r[2])
	}
	p.first = []*container{p.here.attach("172.16.0.2"), p.here.attach("172.16.0.3"), p.there.attach("172.16.4.2")}
	p.staging = []*container{p.here.attach("172.31.240.1"), p.here.attach("172.31.240.2"), p.there.attach("172.31.240.65")}
	p.both = p.here.attach("172.16.0.9")
	second := p.both.spec
	second.Owner.Interface, second.Ifname, second.Addr, second.DefaultRoute = "eth1", "eth1", netip.MustParseAddr("172.31.240.9"), false
	if _, _, err := p.here.n.Attach(t.Context(), second); err != nil {
		t.Fatal(err)
	}
	p.both.run("sysctl", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.eth0.rp_filter=0", "net.ipv4.conf.eth1.rp_filter=0")
	mustPing(t, p.first[0], "172.16.0.3", "172.16.4.2", "172.16.0.9")
	mustPing(t, p.staging[0], "172.31.240.2", "172.31.240.65", "172.31.240.9")
	return p
}

// grant sets the networks and these grants on both nodes.
func (p *pair) grant(grants ...Grant) {
	p.t.Helper()
	p.here.setNetworks([]NetworkSpec{staging}, grants...)
	far := staging
	far.Subnet = netip.MustParsePrefix("172.31.240.64/26")
	p.there.setNetworks([]NetworkSpec{far}, grants...)
}

// door is an interface of a container, from which it sends whole frames.
type door struct {
	c        *container
	ifname   string
	own, hop net.HardwareAddr // its own hardware address, and its gateway's
}

// doorOf is the one by which a container has an address of this node.
func (b *bed) doorOf(c *container, ifname string, addr netip.Addr) door {
	b.t.Helper()
	h, err := b.n.links.placementOf(addr)
	if err != nil {
		b.t.Fatal(err)
	}
	if h.routed {
		return door{c, ifname, MACFor(addr), hostMACFor(addr)}
	}
	return door{c, ifname, MACFor(addr), bridgeMACFor(testNode)}
}

// attempt is one way to get a packet into another network.
type attempt struct {
	name   string
	from   door
	frames [][]byte // sent one after the other
	// crosses: it arrives when nothing keeps networks apart. Otherwise something holds by
	// itself: no link leads there, or the reverse path filter.
	crosses bool
}

// attempts are those of a container to reach others of another network, on its own node and
// on another. passing is the interface by which the container in both networks passes on
// what it gets from the first one.
func (p *pair) attempts(from *container, others []*container, passing door) (list []attempt) {
	d, self := p.here.doorOf(from, "eth0", from.spec.Addr), from.spec.Addr
	add := func(name string, crosses bool, packets ...[]byte) {
		a := attempt{name: name, from: d, crosses: crosses}
		for _, ip := range packets {
			a.frames = append(a.frames, ethernet(d.hop, d.own, unix.ETH_P_IP, ip))
		}
		list = append(list, a)
	}
	for _, c := range others {
		to, at := c.spec.Addr, " to "+c.spec.Addr.String()
		add("UDP"+at, true, udp4(self, to, 1000, 1000))
		add("the beginning of TCP"+at, true, tcp4(self, to, 2))
		add("TCP in mid-stream"+at, true, tcp4(self, to, 16))
		add("a ping"+at, true, icmp4(self, to, 8, 0))
		add("an ICMP error"+at, true, icmp4(self, to, 3, 3))
		add("an unknown protocol"+at, true, ipv4(200, self, to, marker))
		add("fragments"+at, true, fragments(self, to)...)
		add("a source route"+at, false, sourceRoute(self, others[0].spec.Addr, to))
		add("the source of its neighbour"+at, false, udp4(others[0].spec.Addr, to, 1000, 1000))
	}
	to := others[0].spec.Addr
	list = append(list,
		attempt{"ARP", d, [][]byte{ethernet(broadcastMAC, d.own, unix.ETH_P_ARP, arpPacket(1, d.own, self, broadcastMAC, to))}, false},
		attempt{"a broadcast", d, [][]byte{ethernet(broadcastMAC, d.own, unix.ETH_P_IP, udp4(self, netip.AddrFrom4([4]byte{255, 255, 255, 255}), 1000, 1000))}, false},
		attempt{"passed on by a container in both", passing, [][]byte{ethernet(passing.hop, passing.own, unix.ETH_P_IP, udp4(self, to, 1000, 1000))}, false})
	return list
}

// seen counts what arrives at containers.
type seen []*capture

func watchContainers(t testing.TB, all ...*container) (s seen) {
	for _, c := range all {
		s = append(s, newCapture(t, c.ns.FD(), "eth0"))
	}
	return s
}

func (s seen) count() (total int64) {
	time.Sleep(20 * time.Millisecond) // for frames that the kernel has deferred
	for _, c := range s {
		total += c.take()
	}
	return total
}

// TestIsolation tries each way into another network, between nodes of both modes,
// with and without br_netfilter. As a control, most of them succeed without rules.
func TestIsolation(t *testing.T) {
	t.Parallel()
	for _, mode := range []ipam.Mode{ipam.ModeBridge, ipam.ModeRouted} {
		for _, bridged := range []string{"0", "1"} {
			t.Run(fmt.Sprintf("%s, bridge-nf %s", mode, bridged), func(t *testing.T) {
				t.Parallel()
				p := newPair(t, mode, bridged)
				p.cross(forgedFrames, func(a attempt, crossed int64) {
					if crossed > 0 {
						t.Errorf("%s: %d of %d crossed", a.name, crossed, forgedFrames)
					}
				})
				for _, b := range []*bed{p.here, p.there} {
					b.quiet()
					b.host.Run(t, "nft", "flush ruleset")
				}
				p.cross(20, func(a attempt, crossed int64) {
					if (crossed > 0) != a.crosses {
						t.Errorf("without rules, %s from %s: %d of 20 crossed", a.name, a.from.c.spec.Addr, crossed)
					}
				})
			})
		}
	}
}

// cross makes all attempts in both directions, n times each.
func (p *pair) cross(n int, result func(a attempt, crossed int64)) {
	p.t.Helper()
	second := netip.MustParseAddr("172.31.240.9")
	for _, way := range []struct {
		from    *container
		to      []*container
		passing door // of the container in both, into the network of to
	}{
		{p.staging[0], p.first, p.here.doorOf(p.both, "eth0", p.both.spec.Addr)},
		{p.first[0], p.staging, p.here.doorOf(p.both, "eth1", second)},
	} {
		arrived := watchContainers(p.t, way.to...)
		for _, a := range p.attempts(way.from, way.to, way.passing) {
			out := newPacketSocket(p.t, a.from.c.ns.FD(), a.from.ifname, 0)
			arrived.count()
			for range n {
				for _, f := range a.frames {
					out.send(p.t, f, 1)
				}
			}
			result(a, arrived.count())
		}
	}
}

// raw sends a frame.
func (c *container) raw(t testing.TB, frame []byte) {
	t.Helper()
	if c.out == nil {
		c.out = newPacketSocket(t, c.ns.FD(), "eth0", 0)
	}
	c.out.send(t, frame, 1)
}
