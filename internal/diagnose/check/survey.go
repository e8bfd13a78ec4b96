package check

import (
	"cmp"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// Answers are what the agents of a cluster say of themselves. Unlike Facts, they are cheap enough to be asked for every
// few seconds.
type Answers struct {
	Node     string                 // the node that has asked
	Peers    []Peer                 // the other nodes
	Status   map[string][]api.Check // by the name of each node that has answered, including Node
	Services api.ServiceList
	External []api.CheckFinding // the faults of the external services
	Forwards []api.PortForward  // probed
}

// Survey applies to the answers those rules of `stellar check --all-nodes` that need nothing else. In the report, the
// errors come first, and Notes say what is unknown. Survey has no side effects.
func Survey(a Answers) api.CheckReport {
	r := api.CheckReport{Node: a.Node, Items: a.findingsOf(a.Node, a.Peers)}
	for _, p := range a.Peers {
		_, hasAnswered := a.Status[p.Name]
		isExplained := slices.ContainsFunc(r.Items, func(f api.CheckFinding) bool { return f.Subject == p.Name })
		if !hasAnswered && !isExplained {
			r.Notes = append(r.Notes, fmt.Sprintf("node %s: %s", p.Name, cmp.Or(p.Silent, "its agent has sent no status")))
		}
		r.Items = append(r.Items, a.findingsOf(p.Name, nil)...)
	}
	for _, silent := range a.Services.Silent {
		if _, hasAnswered := a.Status[silent.Node]; hasAnswered {
			r.Notes = append(r.Notes, fmt.Sprintf("the services on node %s: %s", silent.Node, silent.Error))
		}
	}
	// Each node that has a tunnel to an unreachable machine warns of that tunnel.
	if slices.ContainsFunc(r.Items, func(f api.CheckFinding) bool { return f.Code == cause.PeerUnreachable }) {
		r.Items = slices.DeleteFunc(r.Items, func(f api.CheckFinding) bool { return f.Code == cause.CheckNetwork })
	}
	r.Items = MergeAcross(ExplainAcross(r.Items))
	slices.SortStableFunc(r.Items, func(x, y api.CheckFinding) int {
		return cmp.Or(cmp.Compare(x.Severity, y.Severity), cmp.Compare(cause.Place(x.Code), cause.Place(y.Code)))
	})
	return WithExternal(WithServices(r, a.Services.Items), a.External)
}

// findingsOf returns the findings about a node's status checks, the ports at which it listens, and its silent peers.
func (a Answers) findingsOf(node string, peers []Peer) []api.CheckFinding {
	listensElsewhere := func(f api.PortForward) bool { return f.Node != node }
	j := &judgement{f: Facts{
		Node: node, Status: a.Status[node], Peers: peers, PortForwards: slices.DeleteFunc(slices.Clone(a.Forwards), listensElsewhere),
	}}
	for _, p := range peers {
		if p.Asked && p.Silent != "" {
			j.silentPeer(p, false)
		}
	}
	for _, c := range j.f.Status {
		isDrained := c.Name == cause.CheckMembership && c.State == api.Warn
		if c.State == api.OK || isDrained {
			continue
		}
		if !j.explainsStatus(c) && !j.statusCheck(c) {
			j.unexplainedStatus(c)
		}
	}
	j.portForwards()
	return j.result()
}

// unexplainedStatus reports a failed status check whose causes Judge would look for in the facts.
func (j *judgement) unexplainedStatus(c api.Check) {
	code, report := c.Name, j.warn
	if c.Name == cause.CheckContainerd {
		code = cause.ContainerdDown
	}
	if c.State == api.Err {
		report = j.error
	}
	problem, fix := c.Parts()
	report(code, j.f.Node, c.Name+": "+problem, cmp.Or(fix, "on node "+j.f.Node+", this names the cause: stellar check"))
}
