package networks

import (
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/ipam"
)

func TestPlanConnect(t *testing.T) {
	t.Parallel()
	ofShop := []Network{{Network: ipam.Network{Name: "net", Project: ipam.Project{Name: "shop"}}}}
	elsewhere := []api.Placement{{Project: "shop", Node: "server", Up: true, Services: []string{"db"}}}
	type outcome struct {
		Refused, Join bool
		Project       string
		Placements    []api.PlacementChange
	}
	for _, tt := range []struct {
		name, docker, project string
		join                  bool
		networks              []Network
		placements            []api.Placement
		want                  outcome
	}{
		{name: "made by hand", docker: "net", want: outcome{Project: "_net", Join: true}},
		{name: "an operator's network", docker: "net", networks: []Network{{Network: ipam.Network{Name: "net"}}}},
		{
			name: "made by compose", docker: "shop_net", project: "shop",
			want: outcome{Project: "shop", Placements: []api.PlacementChange{{Project: "shop", Add: []string{"db", "web"}}}},
		},
		{
			name: "guest of a project", docker: "net", networks: ofShop, placements: elsewhere,
			want: outcome{Project: "shop", Join: true, Placements: []api.PlacementChange{{Project: "_net", Uses: []string{"shop"}}}},
		},
		{name: "project elsewhere", docker: "shop_net", project: "shop", placements: elsewhere, want: outcome{Refused: true}},
		{name: "generated name by hand", docker: "shop_net", networks: ofShop, placements: elsewhere, want: outcome{Refused: true}},
		{name: "declared by two projects", docker: "net", project: "blog", networks: ofShop, placements: elsewhere, want: outcome{Refused: true}},
		{
			name: "joined", docker: "shop_net", project: "shop", join: true, networks: ofShop, placements: elsewhere,
			want: outcome{Project: "shop", Join: true, Placements: []api.PlacementChange{{Project: "shop", Joined: true, Add: []string{"web"}}}},
		},
	} {
		c := dockernet.Candidate{DockerNetwork: api.DockerNetwork{Name: tt.docker, Network: "net"}, Changed: true, Project: tt.project}
		r := connectRequest{candidates: []dockernet.Candidate{c}, join: tt.join, networks: Plan{Networks: tt.networks}, placements: tt.placements}
		for _, service := range []string{"db", "web"} {
			r.containers = append(r.containers, dockernet.Container{Container: workload.Container{Project: tt.project, Service: service, Networks: []string{"net"}}})
		}
		plan, err := planConnect(r)
		got := outcome{Refused: err != nil, Placements: plan.placements}
		for _, spec := range plan.projects {
			got.Project, got.Join = spec.Name, spec.Join
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}

func TestRefuseCrowded(t *testing.T) {
	t.Parallel()
	small := Network{Network: ipam.Network{Name: "net", SubnetBits: 29}}
	for _, tt := range []struct {
		name       string
		containers int
		network    Network
		owners     []ipam.Owner
		refused    bool
	}{
		{"a full new network", 253, Network{}, nil, false},
		{"too many for a new network", 254, Network{}, nil, true},
		{"a member has its address", 5, small, []ipam.Owner{{ID: "0"}}, false},
		{"another container has an address", 5, small, []ipam.Owner{{ID: "other"}}, true},
	} {
		c := dockernet.Candidate{Members: map[string]string{}}
		for i := range tt.containers {
			c.Members[strconv.Itoa(i)] = "name"
		}
		if err := refuseCrowded(c, tt.network, tt.owners); (err != nil) != tt.refused {
			t.Errorf("%s: got %v, want a refusal: %t", tt.name, err, tt.refused)
		}
	}
}

func TestRefusalHidesPlaceholderProject(t *testing.T) {
	t.Parallel()
	_, err := planConnect(connectRequest{
		candidates: []dockernet.Candidate{{DockerNetwork: api.DockerNetwork{Name: "proxy", Network: "proxy"}, Changed: true, Project: "blog"}},
		networks:   Plan{Networks: []Network{{Network: ipam.Network{Name: "proxy", Project: ipam.Project{Name: "_proxy"}}}}},
		placements: []api.Placement{{Project: "_proxy", Node: "server", Up: true}},
	})
	if want := "network proxy is already in use on server"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}
