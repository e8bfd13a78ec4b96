package web

import (
	"context"
	"net/url"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/service/publicports"
)

// maxPublicListed is the maximum number of public ports on the first screen.
const maxPublicListed = 50

// overview is the part of the first screen for which all nodes are asked. Each part fails on its own, and then has only
// its Problem.
type overview struct {
	Services serviceCounts `json:"services"`
	Public   publicPart    `json:"public"`
	Forwards forwardCounts `json:"forwards"`
}

type serviceCounts struct {
	Total    int         `json:"total"`   // Replicas count once.
	Failing  int         `json:"failing"` // the services with a problem, and the external services that do not answer
	Silent   int         `json:"silent"`  // the nodes that have not reported their services
	Findings findingList `json:"findings"`
	Problem  *problem    `json:"problem"`
}

// findingList holds the first maxProblemsListed findings, and the number of all.
type findingList struct {
	Items []api.CheckFinding `json:"items"`
	Count int                `json:"count"`
}

func listFindings(all []api.CheckFinding) findingList {
	return findingList{Items: firstOf(all, maxProblemsListed), Count: len(all)}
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

type forwardCounts struct {
	Findings findingList `json:"findings"`
	Problem  *problem    `json:"problem"`
}

func (s *Server) overview(ctx context.Context, _ url.Values) (out overview, _ error) {
	var forwards []api.PortForward
	var parts sync.WaitGroup
	parts.Go(func() { out.Services = countServices(s.views.services.get(ctx)) })
	parts.Go(func() { out.Public = describePublic(s.views.public.get(ctx)) })
	parts.Go(func() {
		var err error
		forwards, err = s.views.overviewForwards.get(ctx)
		out.Forwards = forwardCounts{Findings: listFindings(portFindings(forwards)), Problem: problemOf(err)}
	})
	parts.Wait()
	markFailing(out.Public.Items, forwards)
	return out, nil
}

func markFailing(ports []publicPort, forwards []api.PortForward) {
	for i, port := range ports {
		j := slices.IndexFunc(forwards, func(f api.PortForward) bool { return f.Node == port.Node && f.PublishedPort == port.PublishedPort })
		if j >= 0 && port.Kind == api.PublicForwarded {
			ports[i].Problem = forwards[j].Problem
		}
	}
}

func countServices(list api.ServiceList, err error) serviceCounts {
	failing := map[[2]string]bool{} // by project and service
	for _, instance := range list.Items {
		key := [2]string{instance.Project, instance.Service}
		failing[key] = failing[key] || instance.Problem != nil
	}
	counts := serviceCounts{
		Total: len(failing) + len(list.External), Silent: len(list.Silent), Findings: listFindings(serviceFindings(list)), Problem: problemOf(err),
	}
	for _, fails := range failing {
		if fails {
			counts.Failing++
		}
	}
	for _, s := range list.External {
		if isFailing(s) {
			counts.Failing++
		}
	}
	return counts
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
