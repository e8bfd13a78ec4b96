//go:build release

package integration

import (
	"errors"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestSiteWithoutWireGuard: join, route ls and trace name WireGuard if a node at another site has none.
func TestSiteWithoutWireGuard(t *testing.T) {
	t.Parallel()
	lan := testx.NewSites(t, 2)
	server := newSiteNode(t, lan, 0, nodeOptions{})
	// The test's kernel may have WireGuard, so another kind of interface takes the tunnel's name.
	lan.Hosts[1].Run(t, "ip", "link", "add", "taken", "type", "bridge")
	nas := newNode(t, lan, 1, nodeOptions{flags: []string{"--config", writeConfig(t, "[tunnel]\ninterface = 'taken'")}})
	server.startAgent("--init")
	server.awaitReady()
	nas.startAgent()
	if out, err := nas.tryJoin(server, server.token(), "-o", "json"); err != nil || !strings.Contains(out, "has no WireGuard, so its containers cannot reach all other nodes") {
		t.Fatalf("join: %v\n%s", err, out)
	}
	nas.awaitReady()
	server.start("a")
	nas.start("b")
	for n, peer := range map[*node]string{server: "b", nas: "a"} {
		n.awaitOutput("a link with public addresses is not trusted, and one of the two has no WireGuard", "route", "ls", "-o", "wide")
		n.eventually("trace on "+n.name+" names WireGuard", func() error {
			out, err := n.run("trace", n.name, peer) // A broken path fails the command.
			if _, conclusion, _ := strings.Cut(out, "\nCause"); !strings.Contains(conclusion, "WireGuard") {
				return errors.Join(err, errors.New(out))
			}
			return nil
		})
	}
}
