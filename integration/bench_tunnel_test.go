//go:build release

package integration

import (
	"strconv"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// benchTunnel measures what passes from a container to one of a node on another link, and between
// the same two hosts by the same WireGuard device, in turns. This kernel may have none of its
// own: then both go through one in user space, and only the ratio means something.
func benchTunnel(b *testing.B, t *table) {
	for _, mode := range []string{"bridge", "routed"} {
		lan := testx.NewSites(b, 2)
		nodes := []*node{newSiteNode(b, lan, 0, nodeOptions{mode: mode}), newSiteNode(b, lan, 1, nodeOptions{mode: mode})}
		nodes[0].startAgent("--init")
		nodes[0].awaitReady()
		nodes[1].startAgent()
		nodes[1].join(nodes[0], nodes[0].token())
		from, to := nodes[0].start(unique("apart")), nodes[1].start(unique("apart"))
		nodes[0].firstReply(from.Container, to.Address)
		host := map[string]string{"bridge": "172.16.4.1", "routed": "172.16.4.0"}[mode]
		hears(b, nodes[1].host)
		hears(b, nodes[1].host, "nsenter", "-t", strconv.Itoa(nodes[1].pidOf(to.Container)), "-n")
		inside := []string{"nsenter", "-t", strconv.Itoa(nodes[0].pidOf(from.Container)), "-n"}
		ways := []way{{from: nodes[0].host, to: host}, {nodes[0].host, inside, to.Address}}
		names := []string{"  container to container by the tunnel, " + mode}
		for _, n := range nodes {
			n.host.Run(b, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "500mbit", "burst", "1mb", "limit", "10mb")
		}
		rows := throughput(b, t, "of 500 Mbit/s by the tunnel, "+mode, names, ways...)
		t.ratio("container to container / host to host, by the tunnel, "+mode, rows[1], rows[0])
		for _, n := range nodes {
			n.host.Run(b, "tc", "qdisc", "del", "dev", "eth0", "root")
		}
		rows = throughput(b, t, "without a limit by the tunnel, "+mode, names, ways...)
		t.ratio("  container to container / host to host, the processor is the limit, "+mode, rows[1], rows[0])
	}
}
