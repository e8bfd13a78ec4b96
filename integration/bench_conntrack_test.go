//go:build release

package integration

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

const (
	busyConnections = 200_000
	busyRounds      = 40
)

// compareBusyHost times `run` with a published port, just after another container has ended, on an idle host and on one
// that tracks many connections. All network namespaces share one conntrack hash table, so the two cannot be measured in turns.
func (c *containerClient) compareBusyHost(b *testing.B, t *table) {
	measure := func() (took samples) {
		for range scaled(busyRounds) {
			c.timeBurst(b, c.label, 1)
			publish := []string{"--label", fmt.Sprintf("stellar.io/publish=%d:80", 20000+c.started)}
			took.add(c.timeBurst(b, append(publish, c.label...), 1))
			time.Sleep(restAfterCommand)
		}
		return took
	}
	idle := measure()
	trackConnections(b, c.node.host, busyConnections)
	busy := measure()
	c.node.host.Run(b, "conntrack", "-F")

	t.spread(c.name+", with a published port", "ms", idle)
	t.spread("  with 200,000 tracked connections", "ms", busy)
	t.ratio("  busy host / idle host", busy, idle)
}

// trackConnections fills a host's conntrack table with UDP flows on its loopback interface.
func trackConnections(b *testing.B, host *testx.NetNS, count int) {
	const firstPort, portsPerAddress = 10_000, 50_000
	host.Run(b, "sysctl", "-qw", "net.netfilter.nf_conntrack_udp_timeout=600")
	var conn *net.UDPConn
	if err := host.Do(func() (err error) { conn, err = net.ListenUDP("udp4", nil); return err }); err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	for i := range count {
		to := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 1, 0, byte(1 + i/portsPerAddress)}), uint16(firstPort+i%portsPerAddress))
		if _, err := conn.WriteToUDPAddrPort(nil, to); err != nil {
			b.Fatal(err)
		}
	}
	tracked, err := strconv.Atoi(strings.TrimSpace(host.Run(b, "conntrack", "-C")))
	if err != nil || tracked < count {
		b.Fatalf("the host tracks %d connections, want %d: %v", tracked, count, err)
	}
}
