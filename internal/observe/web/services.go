package web

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"stellar.io/stellar/api"
)

// servicePage is one page of the paginated services table. Its rows are grouped by project.
type servicePage struct {
	page[serviceRow]
	coverage
	// Problems holds up to maxProblemsListed problems, and ProblemCount is the total. The query's filters affect neither.
	Problems     []api.CheckFinding `json:"problems"`
	ProblemCount int                `json:"problemCount"`
}

// serviceRow is a row of the services table. For an external service, External is set, the project is empty, and the
// instance has only the fields that both kinds of service share.
type serviceRow struct {
	api.ServiceInstance
	External *api.ExternalService `json:"external,omitempty"`
}

// isLabelled reports whether the row is a container with the label stellar.io/service.
func (r serviceRow) isLabelled() bool { return r.Project == "" && r.External == nil }

func isFailing(s api.ExternalService) bool {
	return s.State != api.ExternalAnswering && s.State != api.ExternalUnknown
}

func serviceFindings(list api.ServiceList) (findings []api.CheckFinding) {
	for _, instance := range list.Items {
		if instance.Problem != nil {
			findings = append(findings, *instance.Problem)
		}
	}
	for _, s := range list.External {
		if isFailing(s) {
			findings = append(findings, api.CheckFinding{
				Node: s.Node, Severity: api.SeverityError, Mend: "on node " + s.Node + ", this names the cause: stellar check",
				Message: fmt.Sprintf("external service %s on %s: %s", s.Name, s.Node, cmp.Or(s.Reason, string(s.State))),
			})
		}
	}
	return findings
}

func serviceRows(list api.ServiceList) (rows []serviceRow) {
	for _, instance := range list.Items {
		rows = append(rows, serviceRow{ServiceInstance: instance})
	}
	for _, s := range list.External {
		rows = append(rows, serviceRow{External: &s, ServiceInstance: api.ServiceInstance{
			Service: s.Name, Node: s.Node, State: api.ServiceState(s.State), Reason: s.Reason, Networks: []string{s.Network}, ForwardedPorts: s.ForwardedPorts,
		}})
	}
	return rows
}

// maxProblemsListed is the maximum number of problems in one list.
const maxProblemsListed = 10

// services returns the requested page of the services table. Only this handler and the overview ask the other nodes for
// their services, so the queries stop when no browser shows either.
func (s *Server) services(ctx context.Context, query url.Values) (servicePage, error) {
	list, err := s.views.services.get(ctx)
	if err != nil {
		return servicePage{}, err
	}
	var out servicePage
	out.SilentCount = len(list.Silent)
	out.Silent = append([]api.SilentNode{}, list.Silent[:min(out.SilentCount, maxSilentListed)]...)
	findings := serviceFindings(list)
	out.Problems, out.ProblemCount = firstOf(findings, maxProblemsListed), len(findings)
	rows := serviceRows(list)
	if err := s.addPublishedPorts(ctx, rows); err != nil {
		return servicePage{}, err
	}
	out.page, err = serviceListing.of(rows, query)
	return out, err
}

// addPublishedPorts completes the rows of labelled containers, because only a container's own node knows its ports.
func (s *Server) addPublishedPorts(ctx context.Context, rows []serviceRow) error {
	if !slices.ContainsFunc(rows, serviceRow.isLabelled) {
		return nil
	}
	endpoints, err := s.views.details.get(ctx)
	if err != nil {
		return err
	}
	type key struct{ node, namespace, container string }
	ports := map[key][]api.PublishedPort{}
	for _, e := range endpoints.rows {
		k := key{e.Node, e.Namespace, e.Container}
		ports[k] = append(ports[k], e.Ports...)
	}
	for i, row := range rows {
		if row.isLabelled() {
			rows[i].PublishedPorts = ports[key{row.Node, row.Namespace, row.Container}]
		}
	}
	return nil
}

var serviceListing = listing[serviceRow]{
	text:  serviceText,
	state: func(s serviceRow) string { return string(s.State) },
	first: "service",
	less: map[string]func(a, b serviceRow) int{
		"service": withinProject(func(s serviceRow) string { return s.Service }),
		"node":    withinProject(func(s serviceRow) string { return s.Node }),
		"state":   withinProject(func(s serviceRow) string { return string(s.State) }),
	},
}

// withinProject orders instances by project, and then by a key. External services and labelled containers come first.
func withinProject(key func(serviceRow) string) func(a, b serviceRow) int {
	return func(a, b serviceRow) int {
		return cmp.Or(cmp.Compare(a.Project, b.Project), trueFirst(a.External != nil, b.External != nil), natural(key(a), key(b)))
	}
}

// serviceText returns the texts by which a search finds an instance.
func serviceText(s serviceRow) []string {
	text := slices.Concat([]string{s.Project, s.Service, s.Node, s.Name, string(s.State), string(s.Health), string(s.Copy)}, s.Networks)
	for _, p := range s.PublishedPorts {
		text = append(text, p.String())
	}
	for _, f := range s.ForwardedPorts {
		text = append(text, f.Listen())
	}
	if s.External != nil {
		text = slices.Concat(text, []string{"external", s.External.Target}, s.External.Ports)
	}
	return text
}
