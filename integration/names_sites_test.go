//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestNodeNamesAcrossSites: NODE.node leads to that node, from containers and from a laptop. Nodes
// b and c are in two homes, and have the same private address.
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
	calls := func(from *node, id string, to *node) {
		name, port := target(to)
		from.eventually(id+" calls "+name, func() error {
			_, err := from.exec(id, "timeout", "5", "probe", "call", name+":"+port)
			return err
		})
	}
	for _, from := range nodes {
		for _, to := range nodes {
			calls(from, "c"+from.name, to)
		}
	}

	// The name leads through the tunnel to the ports that the node publishes and forwards, too.
	a.publisher("published", "8080:7000")
	nodes[2].publisher("far", "8081:7000")
	a.forward("2200", "far:7000")
	for _, port := range []string{"8080", "2200"} {
		nodes[1].eventually("cb calls port "+port+" of a", func() error {
			_, err := nodes[1].exec("cb", "timeout", "5", "probe", "call", a.dnsName()+":"+port)
			return err
		})
	}

	a.cli("network", "create", "staging")
	a.in("staging", "staged")
	for _, to := range nodes {
		calls(a, "staged", to)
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
