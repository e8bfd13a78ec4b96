// Package trace has the rules for the hops of a packet's path. Each rule stands in the file of its hop, with its
// condition, its message and its fix. It is a function of Facts: what the path should be, and the snapshots of the
// host and the container.
//
// For `stellar trace`, Side evaluates one node's hops, and Join combines the sides of two nodes. `stellar check`
// evaluates the same hops through the functions whose names end in Findings.
//
// A hop is BROKEN only if every packet ends there. Anything less certain is WARN or UNKNOWN, and never a cause.
package trace

import (
	"cmp"
	"fmt"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// Kinds of hops.
const (
	whatEndpoint   = "endpoint"
	whatInterface  = "container interface"
	whatRoute      = "container route"
	whatNeighbour  = "container neighbour"
	whatFilter     = "container filter"
	whatHostEnd    = "host end"
	whatBridge     = "bridge"
	whatFDB        = "bridge table"
	whatFrames     = "bridge filter"
	whatForwarding = "forwarding"
	whatHostRoute  = "route"
	whatForward    = "forward filter"
	whatNetworks   = "networks"
	whatIngress    = "allowed sources"
	whatHostFilter = "host filter"
	whatSource     = "source address"
	whatNextHop    = "next hop"
	whatUplink     = "uplink"
	whatTunnel     = "tunnel"
	whatReverse    = "reverse path"
	whatPeer       = "agent"
	whatProbe      = "probe"
	whatFastPath   = "fast path"
	whatDNS        = "dns server"
	whatHandshake  = "tcp probe"
	whatClient     = "client"
)

// verdict is the result of a rule.
type verdict struct {
	state  api.TraceState
	code   string
	detail string
	fix    cause.Fix
	// severity goes into check's finding. It is empty if check omits the verdict.
	severity string
	// subject replaces the hop's subject in check's finding, unless it is empty.
	subject string
	// drop is set if a firewall rule is the cause.
	drop *drop
}

func (v verdict) isBroken() bool { return v.state == api.TraceBroken }

// about sets the subject of check's finding.
func (v verdict) about(subject string) verdict {
	v.subject = subject
	return v
}

// asWarning makes check report the verdict as a warning.
func (v verdict) asWarning() verdict {
	v.severity = api.SeverityWarning
	return v
}

// traceOnly makes check omit the verdict, because the state is temporary, or the user may have chosen it.
func (v verdict) traceOnly() verdict {
	v.severity = ""
	return v
}

// broken returns the verdict of a hop at which all packets end.
func broken(code, fix, format string, args ...any) verdict {
	return brokenFix(code, cause.Fix{Text: fix}, format, args...)
}

// warning returns the verdict of a hop at which some packets may end.
func warning(code, fix, format string, args ...any) verdict {
	return warningFix(code, cause.Fix{Text: fix}, format, args...)
}

// brokenFix is like broken, for a fix that may have a caveat.
func brokenFix(code string, fix cause.Fix, format string, args ...any) verdict {
	return verdict{
		state: api.TraceBroken, severity: api.SeverityError, code: code, detail: fmt.Sprintf(format, args...), fix: fix,
	}
}

// warningFix is like warning, for a fix that may have a caveat.
func warningFix(code string, fix cause.Fix, format string, args ...any) verdict {
	return verdict{state: api.TraceWarn, code: code, detail: fmt.Sprintf(format, args...), fix: fix}
}

func fine(format string, args ...any) verdict {
	return verdict{state: api.TraceOK, detail: fmt.Sprintf(format, args...)}
}

func unknown(format string, args ...any) verdict {
	return verdict{state: api.TraceUnknown, detail: fmt.Sprintf(format, args...)}
}

// worst returns the first of the worst verdicts.
func worst(vs ...verdict) verdict {
	rank := map[api.TraceState]int{api.TraceOK: 0, api.TraceUnknown: 1, api.TraceWarn: 2, api.TraceBroken: 3}
	out := vs[0]
	for _, v := range vs[1:] {
		if rank[v.state] > rank[out.state] {
			out = v
		}
	}
	return out
}

// path is a list of hops under construction.
type path struct {
	f    *Facts
	hops []api.TraceHop
	// findings has the hops that check reports.
	findings []api.CheckFinding
	// drops has the packets of those findings whose cause is a firewall rule.
	drops []drop
	// label is the conntrack label that Stellar's rules give the connection, or 0.
	label int
}

func (p *path) add(what, subject string, v verdict) {
	if p.f.IPv6 {
		v.fix.Text, v.fix.Caveat.Keep = ipv6Commands.Replace(v.fix.Text), ipv6Commands.Replace(v.fix.Caveat.Keep)
	}
	p.hops = append(p.hops, v.hop(p.f.Node, what, subject))
	if v.severity == "" {
		return
	}
	if v.drop != nil {
		p.drops, v.detail = append(p.drops, *v.drop), v.drop.message()
	}
	p.findings = append(p.findings, api.CheckFinding{
		Code: v.code, Severity: v.severity, Subject: cmp.Or(v.subject, subject),
		Message: v.detail, Mend: v.fix.Text, Caveat: api.Caveat(v.fix.Caveat),
	})
}

func (v verdict) hop(node, what, subject string) api.TraceHop {
	return api.TraceHop{Node: node, What: what, Subject: subject, State: v.state, Detail: v.detail, Code: v.code, Mend: v.fix.Text, Caveat: api.Caveat(v.fix.Caveat)}
}

// key is equal for the hops of the request and the reply that meet the same fault.
func key(h api.TraceHop) string { return strings.Join([]string{h.Code, h.Node, h.Detail}, "|") }
