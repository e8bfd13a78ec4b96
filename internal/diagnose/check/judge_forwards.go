package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// portForwards judges the forwarded ports in which this node has a part. A failed probe is reported only if no
// other finding explains it, so this comes late.
func (j *judgement) portForwards() {
	for _, f := range j.f.PortForwards {
		p := f.Problem
		if p == nil || f.Node != j.f.Node && f.TargetNode != j.f.Node || p.Code == cause.AgentDown {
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
