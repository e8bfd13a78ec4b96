package netsetup

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"

	"stellar.io/stellar/internal/nlx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

func TestPlanWays(t *testing.T) {
	t.Parallel()
	links := []nlx.Link{
		{LinkAttrs: netlink.LinkAttrs{Index: 1, Name: "lo"}}, {LinkAttrs: netlink.LinkAttrs{Index: 2, Name: "eth0"}}, {LinkAttrs: netlink.LinkAttrs{Index: 3, Name: "wg0"}, Kind: "wireguard"}, {LinkAttrs: netlink.LinkAttrs{Index: 4, Name: "eth1"}},
		{LinkAttrs: netlink.LinkAttrs{Index: 5, Name: "docker0"}, Kind: "bridge"}, {LinkAttrs: netlink.LinkAttrs{Index: 6, Name: "veth1", MasterIndex: 5}, Kind: "veth"},
		{LinkAttrs: netlink.LinkAttrs{Index: 7, Name: "virbr0"}, Kind: "bridge"}, {LinkAttrs: netlink.LinkAttrs{Index: 8, Name: "tap0", MasterIndex: 7}, Kind: "tuntap"},
		{LinkAttrs: netlink.LinkAttrs{Index: 9, Name: "br0"}, Kind: "bridge"}, {LinkAttrs: netlink.LinkAttrs{Index: 10, Name: "eth2", MasterIndex: 9}},
		{LinkAttrs: netlink.LinkAttrs{Index: 11, Name: "stellar0", Group: linkGroup}, Kind: "bridge"},
		{LinkAttrs: netlink.LinkAttrs{Index: 12, Name: "lab0"}, Kind: "bridge"},
	}
	var addrs []nlx.Addr
	for _, i := range []int{1, 2, 3, 5, 7, 9, 11, 12} {
		addrs = append(addrs, nlx.Addr{Index: i, Prefix: netip.MustParsePrefix("192.0.2.1/24")})
	}
	if diff := cmp.Diff([]string{"br0", "eth0", "lab0", "wg0"}, planWays(links, addrs, []string{"lab0"})); diff != "" {
		t.Error(diff)
	}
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
