package web

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// maxListed is the maximum number of items shown within one table row. The row links to the complete list.
const maxListed = 8

// networkRow describes a network and up to maxListed of its containers.
type networkRow struct {
	api.Network
	Containers []networkContainer `json:"containers"`
	Endpoints  int                `json:"endpoints"`

	all []networkContainer
}

type networkContainer struct {
	Name  string `json:"name"`
	Node  string `json:"node"`
	State string `json:"state"`
	Down  bool   `json:"down"` // the container's machine is down
}

type networkView struct {
	rows   []networkRow
	grants []api.NetworkGrant
}

func (v *views) listNetworks(ctx context.Context, src Source) (networkView, error) {
	networks, grants, err := src.Networks(ctx)
	if err != nil {
		return networkView{}, err
	}
	endpoints, err := v.details.get(ctx)
	if err != nil {
		return networkView{}, err
	}
	members := map[string][]networkContainer{}
	for _, e := range endpoints.rows {
		members[e.Network] = append(members[e.Network], networkContainer{Name: containerName(e), Node: e.Node, State: e.State, Down: endpoints.down[e.Node]})
	}
	out := networkView{grants: grants}
	for _, n := range networks {
		n.Project = project.Shown(n.Project)
		all := members[n.Name]
		slices.SortFunc(all, func(a, b networkContainer) int { return cmp.Or(natural(a.Name, b.Name), natural(a.Node, b.Node)) })
		first := append([]networkContainer{}, all[:min(len(all), maxListed)]...)
		out.rows = append(out.rows, networkRow{Network: n, Containers: first, Endpoints: len(all), all: all})
	}
	return out, nil
}

func (s *Server) networks(ctx context.Context, query url.Values) (page[networkRow], error) {
	v, err := s.views.networks.get(ctx)
	if err != nil {
		return page[networkRow]{}, err
	}
	return networkListing.of(v.rows, query)
}

func (s *Server) grants(ctx context.Context, query url.Values) (page[api.NetworkGrant], error) {
	v, err := s.views.networks.get(ctx)
	if err != nil {
		return page[api.NetworkGrant]{}, err
	}
	return grantListing.of(v.grants, query)
}

var networkListing = listing[networkRow]{
	text: func(r networkRow) []string {
		text := []string{r.Name, r.Project, string(r.AllowFrom), tagText(r.Internal, "internal"), tagText(r.Endpoints == 0, "none")}
		for _, p := range slices.Concat(r.Subnets, r.IPv6Subnets) {
			text = append(text, p.String())
		}
		for _, c := range r.all {
			text = append(text, c.Name, "on "+c.Node, c.State, tagText(c.Down, "machine down"))
		}
		return text
	},
	first: "name",
	less: map[string]func(a, b networkRow) int{
		"name": func(a, b networkRow) int {
			return cmp.Or(trueFirst(a.Name == ipam.DefaultNetwork, b.Name == ipam.DefaultNetwork), natural(a.Name, b.Name))
		},
		"subnet":     func(a, b networkRow) int { return a.Subnet.Compare(b.Subnet) },
		"allow":      byKey(func(r networkRow) ipam.AllowFrom { return r.AllowFrom }),
		"project":    byKey(func(r networkRow) string { return r.Project }),
		"nodes":      byKey(func(r networkRow) int { return r.Nodes }),
		"containers": byKey(func(r networkRow) int { return r.Endpoints }),
	},
}

var grantListing = listing[api.NetworkGrant]{
	text:  func(g api.NetworkGrant) []string { return []string{g.From, g.To, cmp.Or(g.Port, "all")} },
	first: "from",
	less: map[string]func(a, b api.NetworkGrant) int{
		"from": func(a, b api.NetworkGrant) int {
			return cmp.Or(natural(a.From, b.From), natural(a.To, b.To), natural(a.Port, b.Port))
		},
		"to":   func(a, b api.NetworkGrant) int { return natural(a.To, b.To) },
		"port": func(a, b api.NetworkGrant) int { return natural(a.Port, b.Port) },
	},
}

// containerName returns a container's display name. It prefers the name from Docker or nerdctl, then an ID that the
// user chose, then the DNS name, and finally the short ID.
func containerName(e api.Endpoint) string {
	if e.Name != "" {
		return e.Name
	}
	if name := bareName(e.DNSName); name != "" && shortID(e.Container) != e.Container {
		return name
	}
	return shortID(e.Container)
}

// shortID abbreviates an id of 64 hexadecimal digits, as nerdctl and Docker do.
func shortID(id string) string {
	if len(id) == 64 && strings.Trim(id, "0123456789abcdef") == "" {
		return id[:12]
	}
	return id
}
