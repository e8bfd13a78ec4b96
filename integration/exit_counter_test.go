package integration

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// countedPorts are the destination ports whose packets a packetCounter counts.
const countedPorts = "9000-9099"

// packetCounter counts the TCP and UDP packets at a netfilter hook of a namespace. The kernel counts, so a busy machine
// misses none.
type packetCounter struct {
	t     testing.TB
	ns    *testx.NetNS
	table string
}

// The hooks of a packetCounter.
const (
	onArrival  = "prerouting priority -500" // before all filters
	onDelivery = "input priority 1000"      // after all filters
)

func newPacketCounter(t testing.TB, ns *testx.NetNS, hook string) packetCounter {
	t.Helper()
	table := unique("packets")
	ns.Run(t, "nft", fmt.Sprintf(`table inet %s {
		set ipv4 { type ipv4_addr . inet_service; flags dynamic; size 65535; }
		set ipv6 { type ipv6_addr . inet_service; flags dynamic; size 65535; }
		chain count {
			type filter hook %s
			meta l4proto { tcp, udp } th dport %[3]s update @ipv4 { ip saddr . th dport counter }
			meta l4proto { tcp, udp } th dport %[3]s update @ipv6 { ip6 saddr . th dport counter }
		}
	}`, table, hook, countedPorts))
	return packetCounter{t, ns, table}
}

// packetKey is a source address and a destination port.
type packetKey struct {
	source string
	port   int
}

// packetCounts has the number of packets for each source and port.
type packetCounts map[packetKey]int

var countedElement = regexp.MustCompile(`([0-9a-f.:]+) \. (\d+) counter packets (\d+)`)

func (c packetCounter) read() packetCounts {
	c.t.Helper()
	counts := packetCounts{}
	for _, match := range countedElement.FindAllStringSubmatch(c.ns.Run(c.t, "nft", "-n", "list", "table", "inet", c.table), -1) {
		port, _ := strconv.Atoi(match[2]) // The pattern matches only digits.
		counts[packetKey{match[1], port}], _ = strconv.Atoi(match[3])
	}
	return counts
}

// since returns the packets that were counted after an earlier reading.
func (counts packetCounts) since(earlier packetCounts) packetCounts {
	added := packetCounts{}
	for a, packets := range counts {
		if packets > earlier[a] {
			added[a] = packets - earlier[a]
		}
	}
	return added
}

// to returns the counts for the two ports of `probe send`.
func (counts packetCounts) to(port int) packetCounts {
	selected := packetCounts{}
	for a, packets := range counts {
		if a.port == port || a.port == port+1 {
			selected[a] = packets
		}
	}
	return selected
}
