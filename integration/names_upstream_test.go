//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"
)

// TestPort53AndDeadUpstream: names go on while a container publishes port 53, and check and status
// name the upstream resolver while it is dead.
func TestPort53AndDeadUpstream(t *testing.T) {
	t.Parallel()
	const upstream = "192.0.2.254:53"
	n := startNode(t, nodeOptions{noAgent: true})
	stopUpstream := resolverIn(t, n.outside, upstream)
	n.startDNS("nameserver 192.0.2.254\n")
	n.startAgent("--init")
	n.awaitReady()
	n.eventually("the DNS server has port 53", func() error {
		if out, err := n.run("status"); !strings.Contains(out, "answering at") {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	})

	n.publisher("hole", "53:7000/tcp,53:7000/udp")
	hole := n.await("hole", "attached")
	n.answers(n.outside, "192.0.2.1:53")
	a := n.asker("hole")
	a.becomes("hole", hole.Address)
	a.becomes("www.example.test", "192.0.2.80")
	if out := n.cli("check"); strings.Contains(out, "port-shadowed") {
		t.Errorf("check takes the DNS server for shadowed:\n%s", out)
	}

	stopUpstream()
	for _, command := range []string{"check", "status"} {
		if out, _ := n.run(command); !strings.Contains(out, "resolver "+upstream+" does not answer") {
			t.Errorf("%s does not name the resolver:\n%s", command, out)
		}
	}
	resolverIn(t, n.outside, upstream)
	n.cli("check")
}
