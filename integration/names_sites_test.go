//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestNodeNamesAcrossSites: NODE.node leads to that node from a laptop, and from the node's own containers.
// Other containers need the external service that `trace` prints. Nodes b and c are in two homes, and have the same
// private address.
func TestNodeNamesAcrossSites(t *testing.T) {
	t.Parallel()
	lan := testx.NewSites(t, 4, 1, 2, 3)
	nodes := []*node{
		newSiteNode(t, lan, 0, nodeOptions{mode: "routed"}),
		newSiteNode(t, lan, 1, nodeOptions{mode: "bridge"}),
		newSiteNode(t, lan, 2, nodeOptions{mode: "routed"}),
	}
	form(nodes)
	a := nodes[0]
	// Each node listens on a port of its own, so no other can answer for it.
	target := func(to *node) (name, port string) {
		return to.name + ".node.stellar.internal", fmt.Sprint(7000 + int(to.name[0]))
	}
	for _, n := range nodes {
		_, port := target(n)
		n.background(n.host, probe, "serve", "0.0.0.0:"+port)
		n.start("c" + n.name)
	}
	calls := func(from *node, id, address string) {
		from.eventually(id+" calls "+address, func() error {
			_, err := from.exec(id, "timeout", "5", "probe", "call", address)
			return err
		})
	}
	a.cli("network", "create", "staging")
	a.in("staging", "staged")
	for _, n := range nodes {
		name, port := target(n)
		calls(n, "c"+n.name, name+":"+port)
	}
	for id, to := range map[string]*node{"ca": nodes[1], "staged": nodes[2]} {
		name, port := target(to)
		to.runPrinted(a.awaitTrace(id, name+":"+port, "path-closed"))
		calls(a, id, to.name+"-host:"+port)
	}

	l := newLaptop(t, lan.Hosts[3], a.cli("client", "add", "laptop", "--via", "a"))
	l.search = "stellar.internal"
	for name, to := range map[string]*node{"host": a, "a.node": a, "b.node": nodes[1], "c.node": nodes[2]} {
		_, port := target(to)
		a.eventually("the laptop calls "+name, func() error {
			addr, err := l.ask(name)
			if err != nil || !strings.HasPrefix(addr, "172.16.") {
				return fmt.Errorf("got %q: %w", addr, err)
			}
			_, err = l.host.Output("timeout", "5", probe, "call", addr+":"+port)
			return err
		})
	}
}
