package integration

import (
	"fmt"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// newRoutedNode is newNode for a host on one of two switches; more is its configuration.
func newRoutedNode(t testing.TB, s testx.Switches, host int, more string) *node {
	t.Helper()
	o := nodeOptions{flags: []string{"--listen", s.At(host) + ":9640"}}
	if more != "" {
		o.flags = append(o.flags, "--config", writeConfig(t, more))
	}
	return newNode(t, s.LAN, host, o)
}

// startSwitches makes a cluster on two switches whose nodes send all packets for other nodes'
// containers to the router, the last of them by an operator's command.
func startSwitches(t testing.TB, s testx.Switches) []*node {
	t.Helper()
	var nodes []*node
	for i := range s.Hosts {
		router := fmt.Sprintf("[routes]\nrouter = %q", s.RouterOf(i))
		if i > 0 && i == len(s.Hosts)-1 {
			router = ""
		}
		n := newRoutedNode(t, s, i, router)
		if nodes = append(nodes, n); i == 0 {
			n.startAgent("--init")
			n.awaitReady()
			continue
		}
		n.startAgent()
		n.join(nodes[0], nodes[0].token())
		if router == "" {
			nodes[0].cli("node", "set", n.name, "router="+s.RouterOf(i))
		}
	}
	return nodes
}
