package web

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// servicePage is one page of the paginated services table. Its rows are grouped by project.
type servicePage struct {
	page[serviceRow]
	coverage
	// The query's filters affect neither of these.
	Counts   serviceCounts `json:"counts"`
	Problems findingList   `json:"problems"`
}

// serviceCounts counts a service once, however many replicas it has.
type serviceCounts struct {
	Total   int `json:"total"`
	Failing int `json:"failing"` // the services with a finding
	Unknown int `json:"unknown"` // the other services that have a replica in an unknown state
	Silent  int `json:"silent"`  // the nodes that have not reported their services
}

// serviceRow is a row of the services table. For an external service, External is set, the project is empty, and the
// instance has only the fields that both kinds of service share.
type serviceRow struct {
	api.ServiceInstance
	External *api.ExternalService `json:"external,omitempty"`
}

func serviceRows(c Condition) (rows []serviceRow) {
	for _, instance := range c.Services.Items {
		rows = append(rows, serviceRow{ServiceInstance: instance})
	}
	for _, s := range c.Services.External {
		row := serviceRow{External: &s, ServiceInstance: api.ServiceInstance{
			Service: s.Name, Node: s.Node, State: api.ServiceState(s.State), Readiness: s.Readiness, Reason: s.Reason,
			Address: s.Address, Networks: []string{s.Network}, ForwardedPorts: s.ForwardedPorts,
		}}
		if i := slices.IndexFunc(c.External, func(f api.CheckFinding) bool { return f.Node == s.Node && f.Subject == s.Name }); i >= 0 {
			row.Problem = &c.External[i]
		}
		rows = append(rows, row)
	}
	return rows
}

func countServices(c Condition) serviceCounts {
	failing, unknown := map[string]bool{}, map[string]bool{} // by the service's name
	for _, row := range serviceRows(c) {
		name := row.ServiceName()
		if row.External != nil {
			name = "external " + row.Service
		}
		failing[name] = failing[name] || row.Problem != nil
		unknown[name] = unknown[name] || row.State == api.ServiceUnknown || row.Readiness == api.ReplicaUnknown
	}
	counts := serviceCounts{Total: len(failing), Silent: len(c.Services.Silent)}
	for name, fails := range failing {
		if fails {
			counts.Failing++
		} else if unknown[name] {
			counts.Unknown++
		}
	}
	return counts
}

// services returns the requested page of the services table.
func (s *Server) services(ctx context.Context, query url.Values) (servicePage, error) {
	c, err := s.views.condition.get(ctx)
	if err != nil {
		return servicePage{}, err
	}
	rows := serviceRows(c)
	var problems []api.CheckFinding
	for _, row := range rows {
		if row.Problem != nil {
			problems = append(problems, *row.Problem)
		}
	}
	out := servicePage{Counts: countServices(c), Problems: listFindings(problems)}
	out.Silent, out.SilentCount = firstOf(c.Services.Silent, maxSilentListed), len(c.Services.Silent)
	out.page, err = serviceListing.of(rows, query)
	return out, err
}

var serviceListing = listing[serviceRow]{
	text:  serviceText,
	state: func(s serviceRow) string { return string(s.State) },
	first: "service",
	less: map[string]func(a, b serviceRow) int{
		"service":   withinProject(func(s serviceRow) string { return s.Service }),
		"node":      withinProject(func(s serviceRow) string { return s.Node }),
		"readiness": withinProject(func(s serviceRow) string { return string(s.Readiness) }),
		"state":     withinProject(func(s serviceRow) string { return string(s.State) }),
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
	text := slices.Concat(s.Networks, []string{
		s.Project, s.Service, s.ServiceLabel, s.Node, s.Name, addrText(s.Address), string(s.Copy), tagText(s.PlainEngine, "not on Stellar"),
		string(s.State), string(s.Health), string(s.Readiness), s.Reason, tagText(s.ExitCode != 0, fmt.Sprint("exit code ", s.ExitCode)),
	})
	for _, p := range s.PublishedPorts {
		text = append(text, p.String())
	}
	for _, f := range s.ForwardedPorts {
		text = append(text, f.Listen()+" on "+f.Node)
	}
	if s.External != nil {
		text = append(text, "external", s.External.Target, "in "+s.External.Network, strings.Join(s.External.Ports, ", "))
	}
	return text
}
