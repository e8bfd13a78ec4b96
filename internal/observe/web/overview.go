package web

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/service/publicports"
)

// maxPublicListed is the maximum number of public ports on the first screen.
const maxPublicListed = 50

// maxProblemsListed is the maximum number of problems in one list.
const maxProblemsListed = 10

// overview is the part of the first screen for which all nodes are asked.
type overview struct {
	// State is OK only if nothing is down or unknown, and ERR if a finding is an error.
	State    api.CheckState `json:"state"`
	Findings findingList    `json:"findings"`
	// Unknown has up to maxProblemsListed of the reasons why a fault may have gone unnoticed.
	Unknown      []string      `json:"unknown"`
	UnknownCount int           `json:"unknownCount"`
	Services     serviceCounts `json:"services"`
	// Problem is why the fields above are empty. Public fails on its own.
	Problem *problem   `json:"problem"`
	Public  publicPart `json:"public"`
}

// findingList holds the first maxProblemsListed findings, and the number of all.
type findingList struct {
	Items []api.CheckFinding `json:"items"`
	Count int                `json:"count"`
}

func listFindings(all []api.CheckFinding) findingList {
	list := findingList{Items: firstOf(all, maxProblemsListed), Count: len(all)}
	for i, f := range list.Items {
		list.Items[i] = withCaveat(f)
	}
	return list
}

// withCaveat returns the finding with its caveat as part of the fix.
func withCaveat(f api.CheckFinding) api.CheckFinding {
	f.Mend = cause.Fix{Text: f.Mend, Caveat: cause.Caveat(f.Caveat)}.String()
	return f
}

// publicPort is a public port with the problem that `stellar port ls` shows for it.
type publicPort struct {
	api.PublicPort
	Problem *api.CheckFinding `json:"problem,omitempty"`
}

type publicPart struct {
	Items    []publicPort       `json:"items"` // up to maxPublicListed
	Total    int                `json:"total"`
	Gaps     []api.CheckFinding `json:"gaps"` // up to maxProblemsListed
	GapCount int                `json:"gapCount"`
	// Unlisted names up to maxSilentListed nodes without a known public address.
	Unlisted      []string `json:"unlisted"`
	UnlistedCount int      `json:"unlistedCount"`
	Unseen        []string `json:"unseen"`
	Problem       *problem `json:"problem"`
}

func (s *Server) overview(ctx context.Context, _ url.Values) (out overview, _ error) {
	var machines machineView
	var machinesErr error
	var asking sync.WaitGroup
	asking.Go(func() { out.Public = describePublic(s.views.public.get(ctx)) })
	asking.Go(func() { machines, machinesErr = s.views.machines.get(ctx) })
	c, err := s.views.condition.get(ctx)
	asking.Wait()
	out.Findings, out.Services, out.Problem = listFindings(c.Report.Items), countServices(c), problemOf(cmp.Or(err, machinesErr))
	unknown := slices.Concat(c.Report.Notes, machines.unexplained(c.Report))
	out.Unknown, out.UnknownCount = firstOf(unknown, maxProblemsListed), len(unknown)
	markFailing(out.Public.Items, c.Forwards)
	out.State = out.state()
	return out, nil
}

// state relies on the order of the findings, which has the errors first.
func (o overview) state() api.CheckState {
	lacksAnswers := o.Problem != nil || o.UnknownCount > 0 || o.Services.Unknown > 0
	lacksPublicPorts := o.Public.Problem != nil || o.Public.GapCount > 0
	switch {
	case o.Findings.Count > 0 && o.Findings.Items[0].Severity == api.SeverityError:
		return api.Err
	case o.Findings.Count > 0, lacksAnswers, lacksPublicPorts:
		return api.Warn
	}
	return api.OK
}

// unexplained describes the machines that are down or unknown although the report is empty. The report does not cover
// infrastructure routers, and it can be a moment older than the machines' states.
func (v machineView) unexplained(r api.CheckReport) (notes []string) {
	if len(r.Items) > 0 || len(r.Notes) > 0 {
		return nil
	}
	for _, m := range v.all {
		if m.down() || m.Status == api.NodeLost || m.Status == api.NodeUnknown {
			notes = append(notes, "node "+m.Name+": it does not answer")
		}
	}
	return notes
}

func markFailing(ports []publicPort, forwards []api.PortForward) {
	for i, port := range ports {
		j := slices.IndexFunc(forwards, func(f api.PortForward) bool { return f.Node == port.Node && f.PublishedPort == port.PublishedPort })
		if j >= 0 && port.Kind == api.PublicForwarded {
			ports[i].Problem = forwards[j].Problem
		}
	}
}

func describePublic(view api.PublicView, err error) publicPart {
	var unlisted []string
	for _, n := range view.Nodes {
		if len(n.Addresses) == 0 {
			unlisted = append(unlisted, n.Name)
		}
	}
	items := []publicPort{}
	for _, port := range firstOf(view.Items, maxPublicListed) {
		items = append(items, publicPort{PublicPort: port})
	}
	return publicPart{
		Items: items, Total: len(view.Items), Gaps: firstOf(view.Gaps, maxProblemsListed), GapCount: len(view.Gaps),
		Unlisted: firstOf(unlisted, maxSilentListed), UnlistedCount: len(unlisted), Unseen: publicports.Unseen(view), Problem: problemOf(err),
	}
}

// firstOf returns a copy of a list's first items. The result is never nil, so its JSON is a list.
func firstOf[T any](list []T, limit int) []T { return append([]T{}, list[:min(len(list), limit)]...) }
