//go:build release

package integration

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestRouterAgentOutsideRange: a router's agent routes a network outside the cluster's range
// while that network exists.
func TestRouterAgentOutsideRange(t *testing.T) {
	t.Parallel()
	s := testx.NewSwitches(t, 2)
	nodes := startSwitches(t, s)
	a, b := nodes[0], nodes[1]
	gw := newRouter(t, s.Router)
	gw.startAgent()
	gw.join(a, a.token())
	a.cli("network", "create", "big", "--subnet", "10.99.0.0/16")
	ea := a.in("big", "ca")
	a.firstReply("ca", b.in("big", "cb").Address)
	if out := s.Router.Run(t, "ip", "route"); !strings.Contains(out, "blackhole 10.99.0.0/16") {
		t.Errorf("the router has no blackhole for the network:\n%s", out)
	}
	if out := a.cli("endpoint", "inspect", "ca"); strings.Contains(out, "172.16.") {
		t.Errorf("%s is shown with the default network's subnet or gateway:\n%s", ea.Address, out)
	}
	a.cli("network", "rm", "--force", "--yes", "big")
	a.eventually("router and nodes forget the network", func() error {
		if out := s.Router.Run(t, "ip", "route") + a.host.Run(t, "ip", "route") + b.host.Run(t, "ip", "route"); strings.Contains(out, "10.99.") {
			return errorText(out)
		}
		return nil
	})
}

// TestClientOutsideRange: a client's configuration leads to a network outside the cluster's range.
func TestClientOutsideRange(t *testing.T) {
	t.Parallel()
	lan, a, b := startClientSites(t)
	a.cli("network", "create", "big", "--subnet", "10.99.0.0/16")
	a.cli("network", "allow", "default", "big")
	a.followed("big")
	var config string
	a.eventually("a client is let in", func() (err error) {
		config, err = a.run("client", "add", "laptop", "--via", "a")
		return err
	})
	l := newLaptop(t, lan.Hosts[2], config)
	l.reaches(a, a.in("big", "ca").Address)
	l.reaches(a, b.in("big", "cb").Address)
}
