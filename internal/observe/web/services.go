package web

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"stellar.io/stellar/api"
)

// servicePage is a part of the table of services. Its rows are grouped by project.
type servicePage struct {
	page[api.ServiceInstance]
	coverage
	// Problems holds up to maxProblemsListed problems, and ProblemCount is the total. The query's filters affect neither.
	Problems     []api.CheckFinding `json:"problems"`
	ProblemCount int                `json:"problemCount"`
}

// maxProblemsListed bounds the problems above the table of services.
const maxProblemsListed = 10

// listServices outlasts the request that has started it. A page aborts its request at each refresh, and a
// canceled call would fill the cache with nodes that only seem silent.
func listServices(ctx context.Context, src Source) (api.ServiceList, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
	defer cancel()
	return src.Services(ctx, "")
}

// services is the only reader of views.services, so the other nodes are asked only while a page shows this view.
func (s *Server) services(ctx context.Context, query url.Values) (servicePage, error) {
	list, err := s.views.services.get(ctx)
	if err != nil {
		return servicePage{}, err
	}
	out := servicePage{Problems: []api.CheckFinding{}}
	out.SilentCount = len(list.Silent)
	out.Silent = append([]api.SilentNode{}, list.Silent[:min(out.SilentCount, maxSilentListed)]...)
	for _, instance := range list.Items {
		if instance.Problem == nil {
			continue
		}
		if out.ProblemCount++; out.ProblemCount <= maxProblemsListed {
			out.Problems = append(out.Problems, *instance.Problem)
		}
	}
	out.page, err = serviceListing.of(list.Items, query)
	return out, err
}

var serviceListing = listing[api.ServiceInstance]{
	text:  serviceText,
	state: func(s api.ServiceInstance) string { return string(s.State) },
	first: "service",
	less: map[string]func(a, b api.ServiceInstance) int{
		"service": withinProject(func(s api.ServiceInstance) string { return s.Service }),
		"node":    withinProject(func(s api.ServiceInstance) string { return s.Node }),
		"state":   withinProject(func(s api.ServiceInstance) string { return string(s.State) }),
	},
}

// withinProject orders instances by project, and then by a key.
func withinProject(key func(api.ServiceInstance) string) func(a, b api.ServiceInstance) int {
	return func(a, b api.ServiceInstance) int {
		return cmp.Or(cmp.Compare(a.Project, b.Project), natural(key(a), key(b)))
	}
}

// serviceText returns the texts by which a search finds an instance.
func serviceText(s api.ServiceInstance) []string {
	text := slices.Concat([]string{s.Project, s.Service, s.Node, s.Name, string(s.State), string(s.Health), string(s.Copy)}, s.Networks)
	for _, p := range s.PublishedPorts {
		text = append(text, p.String())
	}
	for _, f := range s.ForwardedPorts {
		text = append(text, f.Listen())
	}
	return text
}
