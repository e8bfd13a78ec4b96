package trace

import (
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// whatName labels the hop in which the source resolves the destination's name.
const whatName = "name"

// Name holds the answer of the source's resolver for the destination's name, and what the user means by that name.
type Name struct {
	Typed  string
	Source api.TraceEnd
	Asker  string // names the source, such as "app on home"
	Answer api.TraceAnswer
	Found  string // names the owner of the answer's first address
	// Obstacle says why no trace to that address is possible. It is empty if a trace is possible.
	Obstacle string
	// IsNode means that the name is a node's. A node has several addresses, and each of them is a right answer.
	IsNode bool

	// Meant is the trace to the destination that has the name in the cluster. If there is none, Meant is nil, and the
	// remaining fields are empty.
	Meant        *api.Trace
	Wanted       string // names that destination
	FullName     string // its DNS name with its network, or ""
	IsOverridden bool   // A record of `stellar dns set` points the name to that destination.
}

// WithUnresolvedName warns that the source cannot resolve the name, unless the trace has a cause that may explain that.
// It has no side effects.
func WithUnresolvedName(t api.Trace, n Name) api.Trace {
	if t.Cause != nil {
		return t
	}
	reason, fix := n.explain("its networks have no such name")
	return withFirstHop(t, warningFix(cause.NameAnswer, fix, "%s does not resolve %s: %s; %s", n.Asker, n.Typed, reason, fix.Text).hop(n.Source.Node, whatName, n.Typed))
}

// WithResolvedName begins the trace to a resolver's answer with a hop for that answer. It has no side effects.
//
// The hop is broken if the user means a destination in the cluster, and the answer does not lead there. Only a working
// public answer for an overridden name is a mere warning, because that answer is intended.
func WithResolvedName(t api.Trace, n Name) api.Trace {
	answer := n.Answer.Addresses[0].String()
	if n.Found != answer {
		answer += " (" + n.Found + ")"
	}
	answer = fmt.Sprintf("%s resolves %s to %s", n.Asker, n.Typed, answer)
	var v verdict
	switch {
	case n.Meant != nil:
		reason, fix := n.explain(n.rival(t.To))
		v = brokenFix(cause.NameAnswer, fix, "%s, and not to %s: %s", answer, n.Wanted, reason)
		isIntended := n.IsOverridden && !n.Answer.FromHostsFile && !n.Answer.OwnServer.IsValid()
		if isIntended && t.Cause == nil && n.Obstacle == "" {
			v.state = api.TraceWarn
		}
	case n.Obstacle != "":
		v = unknown("%s, which cannot be traced: %s", answer, n.Obstacle)
	case n.Answer.FromHostsFile:
		v = fine("%s by its /etc/hosts", answer)
	case t.To.Kind == api.TraceContainer, n.IsNode:
		v = fine("%s", answer)
	default:
		v = fine("%s, as for any name outside the cluster; if you meant a container's alias with dots, point that name to the container with `stellar dns set`", answer)
	}
	return withFirstHop(t, v.hop(n.Source.Node, whatName, n.Typed))
}

// rival says why a resolver of the cluster has answered with the given end.
func (n Name) rival(found api.TraceEnd) string {
	if found.Kind == api.TraceContainer {
		return "both containers have that name, and the resolver prefers the first"
	}
	return "the source's networks have no such name, so the machine's own resolver has answered"
}

// explain returns why the answer lacks the destination that the user means, and the fix. otherwise is the reason if no setting
// of the source explains the answer.
func (n Name) explain(otherwise string) (reason string, fix cause.Fix) {
	obstacle := n.Meant.Cause
	switch {
	case n.Answer.FromHostsFile:
		return "its /etc/hosts has the name", cause.Fix{Text: fmt.Sprintf("delete %s from the container's extra_hosts, links or --add-host, and create the container again", n.Typed)}
	case n.Answer.OwnServer.IsValid():
		return fmt.Sprintf("it asks its own DNS server %s, which does not know the cluster's names", n.Answer.OwnServer),
			cause.Fix{Text: "create the container again without its own DNS settings; the label stellar.io/dns chooses the server for public names"}
	case n.IsOverridden && obstacle != nil:
		return "the record of `stellar dns set` applies only to containers that reach its target, and " + obstacle.Message, fixOf(*obstacle)
	case obstacle != nil:
		return obstacle.Message, fixOf(*obstacle)
	case n.FullName != "":
		return otherwise, cause.Fix{Text: "in the program's settings, use the name " + n.FullName}
	}
	return otherwise, cause.Fix{Text: "give " + n.Wanted + " an alias that no other container has, and use that alias in the program's settings"}
}

// fixOf returns the fix of a cause for use in a hop of another node.
func fixOf(c api.TraceCause) cause.Fix {
	return cause.Fix{Text: cause.OnNode(c.Node, c.Mend), Caveat: cause.Caveat(c.Caveat)}
}

// WithUnroutedApp adds that the destination has Traefik's labels, but is not in a network of the source that has discovery.
// That is the cause if the trace has no path or ends at the isolation of networks, and a warning otherwise. WithUnroutedApp
// has no side effects.
func WithUnroutedApp(t api.Trace, network, problem, fix string) api.Trace {
	v := warning(cause.Discovery, fix, "%s", problem)
	if len(t.Hops) == 0 || IsIsolated(t) { // A grant would open the path, but give Traefik no route.
		t.Hops, v.state = nil, api.TraceBroken
	}
	return withHop(t, v.hop(t.To.Node, whatNetworks, network))
}

// withFirstHop inserts a hop at the start of a trace, and concludes the trace anew.
func withFirstHop(t api.Trace, h api.TraceHop) api.Trace {
	later := t.Hops
	t.Hops = nil
	t = withHop(t, h)
	for _, next := range later {
		next.Hop = len(t.Hops) + 1
		t.Hops = append(t.Hops, next)
	}
	t.Cause, t.Further, t.Unjudged = nil, nil, ""
	conclude(&t)
	return t
}
