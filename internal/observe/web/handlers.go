package web

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// serveJSON answers with what get returns. askTimeout bounds how long a page keeps the node busy.
func serveJSON[T any](get func(context.Context, url.Values) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), askTimeout)
		defer cancel()
		v, err := get(ctx, r.URL.Query())
		answer(w, r, v, err)
	}
}

// summary is what every view shows on top.
type summary struct {
	Node      string         `json:"node"`
	Cluster   string         `json:"cluster"`
	Version   string         `json:"version"`
	State     api.CheckState `json:"state"` // the worst check's
	Checks    []api.Check    `json:"checks"`
	Subnets   int            `json:"subnets"`
	Used      int            `json:"used"` // addresses
	Free      int            `json:"free"`
	Cooling   int            `json:"cooling"`
	Endpoints map[string]int `json:"endpoints"` // state → number
	Machines  map[string]int `json:"machines"`  // condition → number
	// Problem is why the numbers are missing, e.g. that there is no cluster yet.
	Problem *problem `json:"problem"`
}

func (s *Server) summary(ctx context.Context, _ url.Values) (summary, error) {
	out := summary{Checks: []api.Check{}, Machines: map[string]int{}, Endpoints: map[string]int{}}
	report, err := s.views.status.get(ctx)
	if err != nil {
		return out, err
	}
	version, err := s.src.Version(ctx)
	if err != nil {
		return out, err
	}
	out.Node, out.Cluster, out.Version, out.State = report.Node, report.Cluster, version.Version, report.Worst()
	out.Checks = append(out.Checks, report.Checks...)
	rows, err := s.views.rows.get(ctx)
	if err != nil {
		out.Problem = problemOf(err)
		return out, nil
	}
	for _, row := range rows {
		if row.State == api.SubnetHeld {
			out.Subnets++
			out.Used, out.Free, out.Cooling = out.Used+row.Used, out.Free+row.Free, out.Cooling+row.Cooling
		}
	}
	machines, err := s.views.machines.get(ctx)
	if err != nil {
		out.Problem = problemOf(err)
		return out, nil
	}
	out.Machines = machines.conditions()
	endpoints, err := s.views.endpoints.get(ctx)
	if err != nil {
		out.Problem = problemOf(err)
		return out, nil
	}
	for _, e := range endpoints {
		out.Endpoints[e.State]++
	}
	return out, nil
}

// blocks are all subnets by address, for the map.
func (s *Server) blocks(ctx context.Context, _ url.Values) (map[string]any, error) {
	rows, err := s.views.rows.get(ctx)
	rows = slices.SortedStableFunc(slices.Values(rows), func(a, b nodeRow) int { return a.Subnet.Compare(b.Subnet) })
	return map[string]any{"items": append([]nodeRow{}, rows...)}, err
}

// serveTable answers with the page of a view that the query selects.
func serveTable[T any](view *cached[[]T], l listing[T]) http.HandlerFunc {
	return serveJSON(func(ctx context.Context, query url.Values) (page[T], error) {
		rows, err := view.get(ctx)
		if err != nil {
			return page[T]{}, err
		}
		return l.of(rows, query)
	})
}

// endpointRow is an endpoint with the name under which the page lists it.
type endpointRow struct {
	api.Endpoint
	Key   string `json:"key"` // see setKeys
	Label string `json:"label"`
	Down  bool   `json:"down"`  // its machine is
	Local bool   `json:"local"` // it belongs to this node
}

type endpointPage struct {
	page[endpointRow]
	coverage
}

func (s *Server) endpoints(ctx context.Context, query url.Values) (endpointPage, error) {
	v, err := s.views.details.get(ctx)
	if err != nil {
		return endpointPage{}, err
	}
	rows := make([]endpointRow, len(v.rows))
	for i, e := range v.rows {
		rows[i] = endpointRow{Endpoint: e, Label: containerName(e), Down: v.down[e.Node], Local: e.Node == v.self}
	}
	p, err := endpointListing.of(rows, query)
	setKeys(p.Items, v.rows)
	return endpointPage{p, v.coverage}, err
}

// setKeys sets the key by which the page keeps each listed endpoint's details open. An endpoint has no interface while
// its container is stopped, so a key names the network and the interface only if the container has several endpoints.
func setKeys(listed []endpointRow, all []api.Endpoint) {
	containerOf := func(e api.Endpoint) [3]string { return [3]string{e.Node, e.Namespace, e.Container} }
	endpoints := make(map[[3]string]int, len(listed))
	for _, e := range listed {
		endpoints[containerOf(e.Endpoint)] = 0
	}
	for _, e := range all {
		if _, isListed := endpoints[containerOf(e)]; isListed {
			endpoints[containerOf(e)]++
		}
	}
	for i, e := range listed {
		listed[i].Key = e.Node + "/" + e.Namespace + "/" + e.Container
		if endpoints[containerOf(e.Endpoint)] > 1 {
			listed[i].Key += "/" + e.Network + "/" + e.Ifname
		}
	}
}

// endpoint is all about one endpoint of this node.
func (s *Server) endpoint(ctx context.Context, v url.Values) (api.EndpointDetail, error) {
	return s.src.Endpoint(ctx, api.EndpointRef{Namespace: v.Get("namespace"), Container: v.Get("container"), Network: v.Get("network"), Ifname: v.Get("ifname")})
}

type routePage struct {
	page[routeRow]
	Drift   int      `json:"drift"`
	Problem *problem `json:"problem"`
}

func (s *Server) routes(ctx context.Context, query url.Values) (routePage, error) {
	v, err := s.views.routes.get(ctx)
	if err != nil {
		return routePage{}, err
	}
	drifted := slices.DeleteFunc(slices.Clone(v.rows), func(row routeRow) bool { return !row.Drift })
	if query.Get("drift") == "true" {
		v.rows = drifted
	}
	p, err := routeListing.of(v.rows, query)
	return routePage{p, len(drifted), v.problem}, err
}

func (s *Server) raft(ctx context.Context, _ url.Values) (raftView, error) {
	v, err := s.views.raft.get(ctx)
	v.Peers = append([]api.RaftPeer{}, v.Peers...)
	slices.SortFunc(v.Peers, func(a, b api.RaftPeer) int {
		return cmp.Or(trueFirst(a.Voter, b.Voter), natural(a.Node, b.Node), strings.Compare(a.ID, b.ID))
	})
	return v, err
}
