package noderules

import (
	"cmp"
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
	"stellar.io/stellar/internal/testx"
)

// translatedPort stands for a published port: the observer applies destination NAT to it.
const translatedPort = 8080

// observer takes the place of iptables' forward chain. It records the number and the mark of each packet. It then
// drops the packet, so that connection tracking forgets the packet and later packets do not depend on it.
var observer = fmt.Sprintf(`table inet observer {
	set seen { type inet_service . mark; flags dynamic; size 65536; }
	chain translate { type nat hook prerouting priority -100; tcp dport %[1]d dnat ip to ip daddr : 80; tcp dport %[1]d dnat ip6 to ip6 daddr : 80; }
	chain record { type filter hook forward priority 0; policy drop; add @seen { tcp sport . meta mark }; }
}`, translatedPort)

var (
	testIPv6 = ula.From(prefix("fd00:1:2::/96"))
	hostMAC  = net.HardwareAddr{2, 0, 0, 0, 0, 1}
)

// link is an interface of a router, with the addresses that are routed through it.
type link struct {
	name       string
	containers bool // The interface is in LinkGroup.
	addrs      []string
}

// router is a forwarding host whose interfaces are TAP devices. The kernel handles a packet during the write
// to such a device, so a test neither waits for packets nor loses them in a queue.
type router struct {
	*testx.NetNS
	taps map[string]int // The file descriptors, by the name of the interface.
}

func newRouter(t *testing.T, links []link) router {
	t.Helper()
	r := router{testx.NewNetNS(t), map[string]int{}}
	r.Run(t, "nft", observer)
	r.Run(t, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1",
		"net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0", "net.netfilter.nf_conntrack_checksum=0")
	var script strings.Builder
	for _, l := range links {
		r.taps[l.name] = openTAP(t, r.NetNS, l.name)
		if l.containers {
			fmt.Fprintf(&script, "link set %s group %d\n", l.name, LinkGroup)
		}
		fmt.Fprintf(&script, "link set %s address %s up\n", l.name, hostMAC)
		for _, a := range l.addrs {
			fmt.Fprintf(&script, "route add %[2]s dev %[1]s\nroute add %[3]s dev %[1]s\n", l.name, a, testIPv6.Addr(addr(a)))
		}
	}
	r.Run(t, "sh", "-c", `echo "$0" | ip -batch -`, script.String())
	return r
}

func openTAP(t *testing.T, ns *testx.NetNS, name string) (fd int) {
	t.Helper()
	err := ns.Do(func() error {
		request, err := unix.NewIfreq(name)
		if err != nil {
			return err
		}
		if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
			return err
		}
		t.Cleanup(func() { _ = unix.Close(fd) }) // The device has no data to lose.
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		return unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	})
	if err != nil {
		t.Fatalf("create the TAP device %s: %v", name, err)
	}
	return fd
}

// packet is a TCP SYN that arrives at an interface of a router.
type packet struct {
	in       string
	from, to string // These are IPv4 addresses. With ipv6, the packet has their IPv6 counterparts.
	port     uint16
	ipv6     bool
}

// frame returns the packet as an Ethernet frame, with number as its source port and without a TCP checksum.
func (p packet) frame(number int) []byte {
	const syn, hops = 2, 64
	macs, from, to := slices.Concat(hostMAC, endpoint(p.from, true).MAC), addr(p.from), addr(p.to)
	tcp := slices.Concat(bigEndian(uint16(number)), bigEndian(p.port), make([]byte, 8), []byte{5 << 4, syn}, make([]byte, 6))
	if p.ipv6 {
		header := []byte{6 << 4, 0, 0, 0, 0, byte(len(tcp)), unix.IPPROTO_TCP, hops}
		return slices.Concat(macs, bigEndian(unix.ETH_P_IPV6), header, testIPv6.Addr(from).AsSlice(), testIPv6.Addr(to).AsSlice(), tcp)
	}
	return slices.Concat(macs, bigEndian(unix.ETH_P_IP), ipv4Header(from, to, len(tcp)), tcp)
}

func ipv4Header(from, to netip.Addr, tcpSize int) []byte {
	const size, ttl, checksumOffset = 20, 64, 10
	header := slices.Concat([]byte{4<<4 | size/4, 0, 0, byte(size + tcpSize), 0, 0, 0, 0, ttl, unix.IPPROTO_TCP, 0, 0}, from.AsSlice(), to.AsSlice())
	sum := 0
	for word := range slices.Chunk(header, 2) {
		sum += int(word[0])<<8 | int(word[1])
	}
	copy(header[checksumOffset:], bigEndian(^uint16(sum%0xffff)))
	return header
}

// send hands the packets to the kernel. Each packet's number is its index.
func (r router) send(t *testing.T, packets []packet) {
	t.Helper()
	for i, p := range packets {
		if _, err := unix.Write(r.taps[p.in], p.frame(i)); err != nil {
			t.Fatalf("send %+v: %v", p, err)
		}
	}
}

// passed returns the marks of the packets that have reached the observer since the last call.
func (r router) passed(t *testing.T, packets []packet) map[packet]string {
	t.Helper()
	marks := map[packet]string{}
	for _, element := range regexp.MustCompile(`(\d+) \. (0x\w+)`).FindAllStringSubmatch(r.Run(t, "nft", "-n", "list set inet observer seen"), -1) {
		number, err := strconv.Atoi(element[1])
		if err != nil {
			t.Fatal(err)
		}
		marks[packets[number]] = element[2]
	}
	r.Run(t, "nft", "flush set inet observer seen")
	return marks
}

// reportDifferences compares two results of router.passed.
func reportDifferences(t *testing.T, packets []packet, got, want map[packet]string) {
	t.Helper()
	for _, p := range packets {
		if got[p] != want[p] {
			t.Errorf("%+v: got %s, want %s", p, cmp.Or(got[p], "dropped"), cmp.Or(want[p], "dropped"))
		}
	}
}
