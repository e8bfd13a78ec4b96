package integration

import (
	"testing"

	"stellar.io/stellar/internal/testx"
)

// useAllowListsAndOverride sets up forwarded ports with allow-lists, and a record that overrides a
// public name. The returned function checks that all nodes list them, that only the port that admits the client
// answers, and that the record leads to its target.
func useAllowListsAndOverride(t *testing.T, nodes []*node) (check func()) {
	t.Helper()
	a, b := nodes[0], nodes[1]
	name := unique("guarded")
	a.runContainer(testx.Run{ID: name, Image: testx.ProbeName, Labels: networked(), Args: []string{"probe", "serve", "0.0.0.0:7000"}})
	target := a.await(name, "attached")
	a.forward("2201", name+":7000", "--allow-from", "192.0.2.254")
	a.forward("2202", name+":7000", "--allow-from", "198.51.100.0/24")
	a.cli("dns", "set", "*.home.example.com", name)
	client := b.start(unique("browser"))
	check = func() {
		t.Helper()
		for _, n := range nodes {
			n.wantListed("198.51.100.0/24", "port", "ls", "-o", "json")
			n.wantListed("*.home.example.com", "dns", "ls")
		}
		a.answers(a.outside, "192.0.2.1:2201")
		if out, _ := a.outside.Output("timeout", "1", probe, "call", "192.0.2.1:2202"); callerIn(out) != "" {
			t.Errorf("port 2202 answers a client outside its allow-list: %s", out)
		}
		b.asker(client.Container).becomes("photos.home.example.com", target.Address)
	}
	check()
	return check
}
