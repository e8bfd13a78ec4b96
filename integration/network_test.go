package integration

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// in runs a busybox that sleeps in a network, and waits for its endpoint.
func (n *node) in(network, id string) endpoint {
	n.t.Helper()
	n.runContainer(testx.Run{ID: id, Labels: map[string]string{"stellar.io/network": network}})
	return n.await(id, "attached")
}

// cannot fails the test if a container gets an answer from addr.
func (n *node) cannot(id, addr string) {
	n.t.Helper()
	if out, err := n.exec(id, "ping", "-c", "2", "-i", "0.1", "-W", "1", addr); err == nil {
		n.t.Errorf("%s reaches %s:\n%s", id, addr, out)
	}
}

// followed waits until all nodes follow the latest change of a network.
func (n *node) followed(network string) {
	n.t.Helper()
	n.eventually("all nodes follow network "+network, func() error {
		var d struct {
			Members []struct {
				Node, Subnet, Reason string
				Current              bool
			}
		}
		out, err := n.run("network", "inspect", network, "-o", "json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &d)
		}
		for _, m := range d.Members {
			if !m.Current || m.Subnet == "" {
				err = fmt.Errorf("%+v", m)
			}
		}
		return err
	})
}

// TestNetworks: a network is usable on every node when its command returns, also on one that
// joins later or was away; its containers reach each other and no others; what is granted is
// reached, and what is revoked is not.
func TestNetworks(t *testing.T) {
	t.Parallel()
	lan := testx.NewSites(t, 3)
	nodes := make([]*node, 3)
	for i := range nodes {
		nodes[i] = newSiteNode(t, lan, i, nodeOptions{mode: []string{"bridge", "routed", "bridge"}[i]})
	}
	form(nodes)
	awaitTunnels(nodes)

	a, b, c := nodes[0], nodes[1], nodes[2]
	plain := b.start("plain")
	before := a.start("before")
	a.runContainer(testx.Run{ID: "early", Labels: map[string]string{"stellar.io/network": "staging"}})
	a.await("early", "rejected")

	a.cli("network", "create", "staging")
	early := a.await("early", "attached") // it had asked before there was the network
	x, y := b.in("staging", "x"), c.in("staging", "y")
	b.reaches("x", y.Address)
	b.reaches("x", early.Address)
	c.reaches("y", x.Address)
	for _, p := range []endpoint{plain, before} {
		b.cannot("x", p.Address)
		c.cannot("y", p.Address)
	}
	b.cannot("plain", x.Address)
	a.cannot("before", early.Address)
	a.reaches("before", plain.Address)

	// trace names the rule that decides, and finds nothing else in the way
	for _, way := range []struct {
		on       *node
		from, to string
		code     string
	}{{b, "x", "y", ""}, {b, "x", "early", ""}, {a, "early", "x", ""}, {b, "x", plain.Address, "network-apart"}, {b, "plain", x.Address, "network-apart"}, {c, "y", before.Address, "network-apart"}, {a, "before", "plain", ""}} {
		if cause, text := way.on.causeOf(way.from, way.to); cause != way.code {
			t.Errorf("trace %s %s finds %q, want %q:\n%s", way.from, way.to, cause, way.code, text)
		}
	}

	// check judges them by their own way out
	for _, n := range nodes {
		n.finds()
	}
	x.unpin(b)
	b.checkFinds("x", "container-neighbour")
	b.cli("endpoint", "repair", "x")
	b.finds()
	b.reaches("x", y.Address)

	firstPackets(t, nodes, 30)

	// names
	if got, err := b.asker("x").ask("y"); err != nil || len(got) != 1 || got[0] != y.Address {
		t.Errorf("y of staging is %v %v", got, err)
	}
	if got, err := b.asker("x").ask("plain.default.stellar.internal"); err == nil || !strings.Contains(err.Error(), "NXDOMAIN") {
		t.Errorf("a name of the first network exists for staging: %v %v", got, err)
	}

	// a node that is away hears of all at once, and what runs there goes on
	if err := c.stopAgent(syscall.SIGKILL); err != nil {
		t.Logf("killed: %v", err)
	}
	a.cli("network", "allow", "staging", "default")
	a.cli("network", "create", "prod", "--internal")
	b.reaches("x", y.Address)
	c.startAgent()
	c.awaitReady()
	a.followed("staging")
	a.followed("prod")
	c.reaches("y", plain.Address)
	if cause, text := c.causeOf("y", plain.Address); cause != "" || !strings.Contains(text, "network staging may open every protocol to network default") {
		t.Errorf("trace of what is granted finds %q:\n%s", cause, text)
	}
	b.cannot("plain", y.Address)
	z := c.in("prod", "z")
	b.cannot("x", z.Address)
	a.cli("network", "deny", "staging", "default")
	a.followed("default")
	c.cannot("y", plain.Address)

	// it ends
	a.refuses(7, "network staging still has", "network", "rm", "staging")
	a.cli("network", "rm", "staging", "--force", "--yes")
	for n, id := range map[*node]string{a: "early", b: "x", c: "y"} {
		n.await(id, "rejected")
	}
	b.reaches("plain", before.Address)
	for _, n := range nodes {
		n.checked()
	}
}

// causeOf is what `stellar trace` finds broken on the way, "" for nothing.
func (n *node) causeOf(from, to string) (code, text string) {
	n.t.Helper()
	r, _ := n.trace(from, to)
	if r.Cause != nil {
		code = r.Cause.Code
	}
	return code, r.String()
}

// unpin makes a container forget where its gateway is, which nobody would tell it again.
func (e endpoint) unpin(n *node) {
	n.t.Helper()
	inside(n.t, n.pidOf(e.Container), func() error {
		out, err := exec.Command("ip", "neigh", "del", "169.254.1.1", "dev", "eth0").CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// checkFinds fails the test unless `check` names this cause for a container of the default namespace.
func (n *node) checkFinds(id, code string) {
	n.t.Helper()
	var report struct {
		Items []struct{ Code, Subject string }
	}
	out, err := n.run("check", "-o", "json")
	if bad := json.Unmarshal([]byte(out), &report); bad != nil {
		n.t.Fatalf("%v, %v: %s", err, bad, out)
	}
	found := ""
	for _, f := range report.Items {
		if f.Subject == "default/"+id {
			found = f.Code
		}
	}
	if found != code {
		n.t.Errorf("check finds %q of %s, want %q:\n%s", found, id, code, out)
	}
}
