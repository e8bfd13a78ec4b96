package web

import (
	"context"
	"net/url"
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
	Total   int      `json:"total"`   // Replicas count once.
	Failing int      `json:"failing"` // the services with a problem, and the external services that do not answer
	Silent  int      `json:"silent"`  // the nodes that have not reported their services
	Problem *problem `json:"problem"`
}

type publicPart struct {
	Items    []api.PublicPort   `json:"items"` // up to maxPublicListed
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
	Failing int      `json:"failing"`
	Problem *problem `json:"problem"`
}

func (s *Server) overview(ctx context.Context, _ url.Values) (out overview, _ error) {
	var parts sync.WaitGroup
	parts.Go(func() { out.Services = countServices(s.views.services.get(ctx)) })
	parts.Go(func() { out.Public = describePublic(s.views.public.get(ctx)) })
	parts.Go(func() { out.Forwards = countForwards(s.views.unprobedForwards.get(ctx)) })
	parts.Wait()
	return out, nil
}

func countServices(list api.ServiceList, err error) serviceCounts {
	failing := map[[2]string]bool{} // by project and service
	for _, instance := range list.Items {
		key := [2]string{instance.Project, instance.Service}
		failing[key] = failing[key] || instance.Problem != nil
	}
	counts := serviceCounts{Total: len(failing) + len(list.External), Silent: len(list.Silent), Problem: problemOf(err)}
	for _, fails := range failing {
		if fails {
			counts.Failing++
		}
	}
	for _, s := range list.External {
		if s.State != api.ExternalAnswering && s.State != api.ExternalUnknown {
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
	return publicPart{
		Items: firstOf(view.Items, maxPublicListed), Total: len(view.Items), Gaps: firstOf(view.Gaps, maxProblemsListed), GapCount: len(view.Gaps),
		Unlisted: firstOf(unlisted, maxSilentListed), UnlistedCount: len(unlisted), Unseen: publicports.Unseen(view), Problem: problemOf(err),
	}
}

func countForwards(all []api.PortForward, err error) forwardCounts {
	counts := forwardCounts{Problem: problemOf(err)}
	for _, f := range all {
		if f.Problem != nil {
			counts.Failing++
		}
	}
	return counts
}

// firstOf returns a copy of a list's first items. The result is never nil, so its JSON is a list.
func firstOf[T any](list []T, limit int) []T { return append([]T{}, list[:min(len(list), limit)]...) }
