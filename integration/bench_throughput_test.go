//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
)

const (
	iperfPairs   = 7
	iperfSeconds = 1
	linkRate     = "10gbit" // of a wire
	iperfPort    = "5201"
)

// way is where packets are measured: from a namespace, or from what a prefix enters out
// of it, to an address.
type way struct {
	from   *testx.NetNS
	prefix []string
	to     string
}

// benchThroughput measures TCP over a link of a fixed rate: between two hosts, between their
// containers, and between containers through a VXLAN, in turns.
func benchThroughput(b *testing.B, t *table) {
	bridge, bridgeNodes := containersApart(b, config.ModeBridge)
	routed, routedNodes := containersApart(b, config.ModeRouted)
	overlay, hosts := handOverlay(b)
	for _, n := range slices.Concat(bridgeNodes, routedNodes) {
		hosts = append(hosts, n.host)
	}
	for _, host := range hosts {
		host.Run(b, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", linkRate, "burst", "1mb", "limit", "10mb")
	}
	names := []string{
		"  container to container of another node, bridge", "  container to container of another node, routed",
		"  by hand: containers through VXLAN",
	}
	wire := throughput(b, t, "at 10 Gbit/s", names, way{from: bridgeNodes[0].host, to: "192.0.2.2"}, bridge, routed, overlay)
	t.ratio("container to container, bridge / host to host", wire[1], wire[0])
	t.ratio("container to container, routed / host to host", wire[2], wire[0])
	t.ratio("  VXLAN / host to host", wire[3], wire[0])
}

// containersApart is the way between containers of two nodes in a mode; also the nodes.
// The second node's host hears, too.
func containersApart(b *testing.B, mode string) (way, []*node) {
	b.Helper()
	nodes := startClusterOf(b, 2, nodeOptions{mode: mode})
	var inside [2][]string
	var to endpoint
	for i, n := range nodes {
		n.routed(nodes...)
		to = n.start(unique("apart"))
		pid, err := n.containerd.TaskPID("default", to.Container)
		if err != nil {
			b.Fatal(err)
		}
		inside[i] = []string{"nsenter", "-t", strconv.Itoa(pid), "-n"}
	}
	hears(b, nodes[1].host)
	hears(b, nodes[1].host, inside[1]...)
	return way{nodes[0].host, inside[0], to.Address}, nodes
}

// throughput measures the ways in turns, and adds a row for each; the first of them is
// host to host.
func throughput(b *testing.B, t *table, link string, names []string, ways ...way) []samples {
	b.Helper()
	var sides []func() float64
	for _, w := range ways {
		sides = append(sides, func() float64 { return w.gbits(b) })
	}
	out := alternate("TCP throughput "+link, scaled(iperfPairs), sides...)
	for k, name := range append([]string{"TCP host to host, link " + link}, names...) {
		t.spread(name, "Gbit/s", out[k])
	}
	return out
}

// alternate measures the sides in turns, another one first in each round.
func alternate(what string, rounds int, sides ...func() float64) []samples {
	out := make([]samples, len(sides))
	p := newProgress(what+", rounds", rounds)
	for i := range rounds {
		for k := range sides {
			k = (i + k) % len(sides)
			out[k] = append(out[k], sides[k]())
		}
		p.done(i + 1)
	}
	return out
}

// gbits sends by TCP for a while and returns what arrived.
func (w way) gbits(b testing.TB) float64 {
	b.Helper()
	args := append(append([]string{}, w.prefix...), "iperf3", "-c", w.to, "-p", iperfPort, "-t", strconv.Itoa(iperfSeconds), "-J")
	var out string
	var err error
	for end := time.Now().Add(quiet); ; time.Sleep(20 * time.Millisecond) {
		out, err = w.from.Output(args[0], args[1:]...) // the server takes a moment to be ready again
		if err == nil {
			break
		}
		if time.Now().After(end) {
			b.Fatalf("iperf3 to %s: %v", w.to, err)
		}
	}
	var r struct {
		End struct {
			Received struct {
				Rate float64 `json:"bits_per_second"`
			} `json:"sum_received"`
		} `json:"end"`
	}
	if _, object, ok := strings.Cut(out, "{"); !ok { // a warning may come first
		b.Fatalf("iperf3 to %s: %s", w.to, out)
	} else if err := json.Unmarshal([]byte("{"+object), &r); err != nil {
		b.Fatal(fmt.Errorf("%w: %s", err, out))
	}
	return r.End.Received.Rate / 1e9
}
