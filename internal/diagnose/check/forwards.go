package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// portForwards reports the problems of the forwarded ports that begin or end on this node. It must run after the checks
// of the network path, because it reports a failed probe only if no earlier finding explains the failure.
func (j *judgement) portForwards() {
	for _, f := range j.f.PortForwards {
		p := f.Problem
		involvesNode := f.Node == j.f.Node || f.TargetNode == j.f.Node
		if p == nil || !involvesNode || p.Code == cause.AgentDown {
			continue
		}
		other := f.Node
		if other == j.f.Node {
			other = f.TargetNode
		}
		if p.Code == cause.PortSilent && j.has(append([]string{cause.PortDropped}, pathCauses...), other) {
			continue
		}
		sameChain := func(o api.CheckFinding) bool {
			return o.Code == cause.ForwardDrop && strings.HasPrefix(p.Message, o.Subject+" ")
		}
		if p.Code == cause.PortDropped && p.Node == j.f.Node && slices.ContainsFunc(j.found, sameChain) {
			continue
		}
		message := p.Message
		if p.Code != cause.PortShadowed { // The message about a shadowed port already names the port and the node.
			message = fmt.Sprintf("port %s of node %s: %s", f.Listen(), f.Node, message)
		}
		j.add(p.Severity, p.Code, p.Subject, message, p.Mend)
	}
}
