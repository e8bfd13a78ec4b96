// Package check finds what keeps packets from containers on one host: facts are
// collected in one place (Collect), and judged by functions that see nothing else
// (Judge). It changes nothing. The caller sends the probes, and adds their results to the facts.
//
// Two rules make its word worth something. It names causes and not their
// consequences: a link that is down explains the routes that are missing. And it
// names nothing that it is not sure of: a rule of a firewall that may concern some
// packets, by what is not known of them, is no finding.
//
// testdata/broken lists the set-ups that it is measured by, and all codes.
package check

import (
	"cmp"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/service/apifinding"
)

// Judge returns the findings, the root causes first. Pure.
func Judge(f Facts) []api.CheckFinding {
	j := &judgement{f: f, listCommands: []string{restartVPN}}
	j.uplinks()
	j.nodeAddress()
	j.gateway()
	j.recordAll(f.ContainerFindings)
	j.resolvConfs()
	j.formerNodes()
	j.docker()
	j.renumbered()
	j.sidecars()
	j.serviceCopies()
	j.unattached()
	j.overlaps()
	j.uses()
	j.routes()
	j.forwarding()
	j.dnsQueries()
	j.clients()
	j.published()
	j.sourceRouting()
	j.guard()
	j.ingress()
	j.peers()
	j.tunnels()
	j.ipv6()
	j.upstreams()
	j.nameConflicts()
	j.ambiguousRecords()
	j.machine()
	j.daemons()
	j.agent()
	j.waiting()
	j.portForwards()
	j.probes()
	j.exits()
	j.unsent()
	return j.result()
}

// result returns the findings without the consequences of others, sorted, and merged by their causes.
func (j *judgement) result() []api.CheckFinding {
	found := explain(j.f.Node, j.found)
	for i := range found {
		found[i].Node = j.f.Node
	}
	slices.SortStableFunc(found, func(a, b api.CheckFinding) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(cause.Place(a.Code), cause.Place(b.Code)), cmp.Compare(a.Subject, b.Subject))
	})
	return j.mergeByCause(found)
}

// judgement collects findings.
type judgement struct {
	f     Facts
	found []api.CheckFinding
	// listCommands are the fixes' commands that accept several containers, without the names; see commandFor.
	listCommands []string
}

func (j *judgement) error(code, subject, message, mend string) {
	j.errorFix(code, subject, message, cause.Fix{Text: mend})
}

func (j *judgement) warn(code, subject, message, mend string) {
	j.warnFix(code, subject, message, cause.Fix{Text: mend})
}

// errorFix is like error, for a fix that may have a caveat.
func (j *judgement) errorFix(code, subject, message string, fix cause.Fix) {
	j.record(newFinding(cause.Error, code, subject, message, fix))
}

// warnFix is like warn, for a fix that may have a caveat.
func (j *judgement) warnFix(code, subject, message string, fix cause.Fix) {
	j.record(newFinding(cause.Warning, code, subject, message, fix))
}

// report adds a finding that is complete.
func (j *judgement) report(f cause.Finding) { j.record(apifinding.ForReport(f)) }

func newFinding(severity cause.Severity, code, subject, message string, fix cause.Fix) api.CheckFinding {
	return apifinding.ForReport(cause.Finding{Severity: severity, Code: code, Subject: subject, Message: message}.WithFix(fix))
}

func (j *judgement) recordAll(found []api.CheckFinding) {
	for _, f := range found {
		j.record(f)
	}
}

// recordOnce adds a finding, unless another has its code and subject.
func (j *judgement) recordOnce(f api.CheckFinding) {
	if !slices.ContainsFunc(j.found, func(o api.CheckFinding) bool { return o.Code == f.Code && o.Subject == f.Subject }) {
		j.record(f)
	}
}

// record adds a finding, unless it is there already.
func (j *judgement) record(f api.CheckFinding) {
	f.Mend = hint.Checked(f.Mend)
	if !slices.Contains(j.found, f) {
		j.found = append(j.found, f)
	}
}
