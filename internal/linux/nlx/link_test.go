package nlx

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
)

// TestLinkAttributes: what the library drops is written and read back, also across namespaces.
func TestLinkAttributes(t *testing.T) {
	t.Parallel()
	host, guest := testx.NewNetNS(t), testx.NewNetNS(t)
	c := dial(t, host, unix.NETLINK_ROUTE)
	host.Run(t, "ip", "link", "add", "br0", "type", "bridge")
	host.Run(t, "ip", "link", "add", "v0", "master", "br0", "up", "type", "veth", "peer", "name", "eth0", "netns", guest.Path)
	before := mustLink(t, c, "v0")
	for _, state := range []string{"up", "down"} {
		guest.Run(t, "ip", "link", "set", "eth0", state)
	}
	settings := []Setting{{ConfRPFilter, 2}, {ConfRouteLocalnet, 1}}
	must(t, c.LinkSetIPv4Conf(before.Index, settings...))
	l := mustLink(t, c, "v0")
	if l.CarrierDowns != before.CarrierDowns+1 || !l.Up() || before.IPv4.Has(settings) || !l.IPv4.Has(settings) {
		t.Errorf("before %+v\nafter %+v", before, l)
	}
	if got := host.Run(t, "sysctl", "-n", "net.ipv4.conf.v0.rp_filter", "net.ipv4.conf.v0.route_localnet"); !slices.Equal(strings.Fields(got), []string{"2", "1"}) {
		t.Errorf("sysctls %q", got)
	}
	for _, port := range []BridgePort{
		{ProxyARP: true, ProxyARPWiFi: true, GroupFwdMask: 0xfffd}, {Learning: true, MulticastFlood: true}, {UnicastFlood: true, BroadcastFlood: true, Hairpin: true},
	} {
		must(t, c.LinkSetBridgePort(l.Index, port))
		if got := mustLink(t, c, "v0").Port; got != port {
			t.Errorf("port %+v, want %+v", got, port)
		}
	}
	if peer, err := c.LinkIn(l.NetNsID, l.ParentIndex); err != nil || peer.Name != "eth0" || peer.Kind != "veth" {
		t.Errorf("peer %+v, %v", peer, err)
	}
	if got := mustLink(t, c, "br0").NetNsID; got != NoNSID {
		t.Errorf("the bridge has the namespace id %d", got)
	}
}

// TestMarks: addresses and neighbours keep the protocol that created them.
func TestMarks(t *testing.T) {
	t.Parallel()
	host := testx.NewLAN(t, 1).Hosts[0]
	c := dial(t, host, unix.NETLINK_ROUTE)
	eth0, a := mustLink(t, c, "eth0"), netip.MustParseAddr("169.254.1.1")
	if _, err := c.AddrMark(eth0.Index, a); !errors.Is(err, unix.EADDRNOTAVAIL) {
		t.Errorf("an absent address: %v", err)
	}
	must(t, c.AddrAddMarked(eth0.Index, a, 147))
	if mark, err := c.AddrMark(eth0.Index, a); err != nil || mark != 147 {
		t.Errorf("mark %d, %v", mark, err)
	}
	if out := host.Run(t, "ip", "address", "show", "scope", "link"); !strings.Contains(out, "inet 169.254.1.1/32 ") {
		t.Errorf("no address with link scope: %s", out)
	}
	host.Run(t, "ip", "address", "add", "10.1.0.1", "peer", "10.2.0.0/16", "dev", "eth0")
	if addrs, err := c.Addrs(); err != nil || !slices.Contains(addrs, Addr{eth0.Index, netip.MustParsePrefix("10.1.0.1/16")}) {
		t.Errorf("an address with a peer: %v, %v", addrs, err)
	}

	peer := netip.MustParseAddr("192.0.2.9")
	if _, err := c.NeighGet(eth0.Index, peer); !errors.Is(err, unix.ENOENT) {
		t.Errorf("an absent neighbour: %v", err)
	}
	must(t, c.NeighSetMarked(eth0.Index, peer, net.HardwareAddr{2, 0, 0, 0, 0, 9}, 147))
	if n, err := c.NeighGet(eth0.Index, peer); err != nil || n.State != unix.NUD_PERMANENT || n.HardwareAddr.String() != "02:00:00:00:00:09" {
		t.Errorf("neighbour %+v, %v", n, err)
	}
	if all, err := c.MarkedNeighbours(); err != nil || !slices.ContainsFunc(all, func(n MarkedNeigh) bool { return IP(n.IP) == peer && n.Protocol == 147 }) {
		t.Errorf("neighbours %+v, %v", all, err)
	}
}

// TestPort: how a bridge treats a link, and what has passed that, is told.
func TestPort(t *testing.T) {
	t.Parallel()
	host := testx.NewNetNS(t)
	c := dial(t, host, unix.NETLINK_ROUTE)
	for _, cmd := range []string{
		"ip link add br0 type bridge forward_delay 0", "ip link set br0 up",
		"ip link add v0 type veth peer name v1", "ip link set v0 master br0 up", "ip link set v1 up",
		"bridge link set dev v0 isolated on", "bridge link set dev v0 state 3", "ip address add 192.0.2.1/24 dev v1", "bash -c 'echo > /dev/udp/192.0.2.2/9'",
	} {
		host.Run(t, "sh", "-c", cmd)
	}
	v0, err := c.LinkByName("v0")
	if err != nil || !v0.Forwarding || !v0.Isolated || v0.Statistics.RxPackets == 0 {
		t.Errorf("%+v, %v", v0, err)
	}
	if v1, err := c.LinkByName("v1"); err != nil || v1.Forwarding || v1.Isolated || v1.Statistics.TxPackets == 0 {
		t.Errorf("%+v, %v", v1, err)
	}
}
