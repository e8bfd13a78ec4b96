//go:build release

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// networkRoutes are those that a host has of the cluster's network, but for its own subnet and
// what answers for subnets of nobody.
func networkRoutes(t testing.TB, host *testx.NetNS) (out []string) {
	t.Helper()
	for line := range strings.Lines(host.Run(t, "ip", "-4", "route", "show", "proto", "147")) {
		if !strings.HasPrefix(line, "unreachable") && strings.Contains(line, " via ") {
			out = append(out, strings.TrimSpace(line))
		}
	}
	return out
}

// TestRouterByHand: nodes on two switches have one route for the whole network, to the router,
// which gets its own from `route export`. What it lacks is named.
func TestRouterByHand(t *testing.T) {
	t.Parallel()
	s := testx.NewSwitches(t, 3)
	nodes := startSwitches(t, s)
	a, b, c := nodes[0], nodes[1], nodes[2]
	ea, eb := a.start("ca"), b.start("cb")
	c.start("cc")
	a.takes("router", b, c)
	for i, n := range nodes {
		want := "172.16.0.0/12 via " + s.RouterOf(i) + " dev eth0"
		if got := networkRoutes(t, n.host); len(got) != 1 || got[0] != want {
			t.Errorf("%s has the routes %q, want %q alone", n.name, got, want)
		}
		if got := strings.TrimSpace(n.host.Run(t, "sysctl", "-n", "net.ipv4.conf.eth0.accept_redirects")); got != "0" {
			t.Errorf("%s lets the router be passed by: accept_redirects is %s", n.name, got)
		}
	}
	named := func(n *node, command, want string) {
		t.Helper()
		n.eventually(command+" names "+want, func() error {
			if out, err := n.run(strings.Fields(command)...); !strings.Contains(out+fmt.Sprint(err), want) {
				return fmt.Errorf("%w\n%s", err, out)
			}
			return nil
		})
	}
	named(a, "status", "does not forward packets")
	named(a, "check", "router")
	named(a, "trace ca "+eb.Address, "router 192.168.1.2")

	file := filepath.Join(t.TempDir(), "routes")
	if err := os.WriteFile(file, []byte(a.cli("route", "export")), 0o644); err != nil {
		t.Fatal(err)
	}
	s.Router.Run(t, "ip", "-batch", file)
	a.reaches("ca", eb.Address)
	c.reaches("cc", ea.Address) // both on one switch
	a.eventually("the router passes packets", func() error {
		if out := a.cli("status"); !slices.Equal(strings.Fields(out[strings.Index(out, "\nnetwork"):])[:2], []string{"network", "OK"}) {
			return errorText(out)
		}
		return nil
	})

	a.refuses(7, "the configuration file of node b sets its router", "node", "set", "b", "router=")
	a.refuses(2, "not the IPv4 address of a router", "node", "set", "c", "router=here")
	if out := a.cli("node", "set", "c"); !strings.Contains(out, "192.168.1.2") {
		t.Errorf("node set c:\n%s", out)
	}
	b.cli("node", "set", "c", "router=")
	a.takes("direct", c)
	c.takes("direct", a)
	c.reaches("cc", ea.Address)
	a.reaches("ca", eb.Address)
}
