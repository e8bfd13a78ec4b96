package integration

import (
	"fmt"
	"strings"
	"time"

	"stellar.io/stellar/internal/testx/scenario"
	"stellar.io/stellar/internal/testx/wait"
)

// changeExit sets or removes the network's exit, as w has it.
func (c *scenarioCluster) changeExit(server *scenarioNode, w *scenario.World) {
	node := "none"
	if w.Exit.Set {
		node = w.Nodes[scenario.ExitNode].Name
	}
	server.cli("network", "set", w.Networks[w.Exit.Network].Name, "--exit", node, "--timeout", wait.Timeout.String())
}

// exitInvariants returns the probes that must never arrive from their own node's address during an event.
func exitInvariants(before, now *observation, e scenario.Event) (out []expectation) {
	w := before.world
	for _, p := range now.world.Paths() {
		if p.IPv6 || p.Proto != "udp" || !w.StaysBehindExit(e, p) {
			continue
		}
		node := w.NodeOf(p.From)
		probe := func() error {
			// A blocked request is correct here, so the error does not matter.
			reply, _ := now.sources[p.From].exchange(p.Proto, now.target(p), "?", 300*time.Millisecond)
			for _, o := range []*observation{before, now} {
				if strings.HasPrefix(reply, fmt.Sprintf("%s %d %s:", w.TargetName(p), p.Port, o.hostAddress(node, scenario.AtPublic, false))) {
					return fmt.Errorf("the server answers %q", strings.TrimSpace(reply))
				}
			}
			return nil
		}
		near := e.Node == node || e.Node == scenario.ExitNode
		out = append(out, expectation{text: "never from its own node's address: " + w.DescribePath(p), probe: probe, always: true, near: near})
	}
	return out
}
