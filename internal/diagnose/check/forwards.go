package check

import (
	"cmp"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// portForwards reports the problems of the forwarded ports that begin or end on this node, or whose target last ran here.
// It must run after the checks of the network path, because it reports a failed probe only if no earlier finding explains
// the failure.
func (j *judgement) portForwards() {
	for _, f := range j.f.PortForwards {
		p := f.Problem
		lastRanHere := f.TargetNode == "" && f.Pin.Node == j.f.Node
		involvesNode := f.Node == j.f.Node || f.TargetNode == j.f.Node || lastRanHere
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
			return o.Code == cause.ForwardDrop && o.Subject == p.Origin
		}
		if p.Code == cause.PortDropped && p.Node == j.f.Node && slices.ContainsFunc(j.found, sameChain) {
			continue
		}
		found := *p
		found.Origin = cmp.Or(p.Origin, p.Message)
		if p.Code != cause.PortShadowed { // The message about a shadowed port already names the port and the node.
			found.Message = fmt.Sprintf("port %s of node %s: %s", f.Listen(), f.Node, p.Message)
		}
		j.record(found)
	}
}
