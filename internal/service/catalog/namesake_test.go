package catalog

import (
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/ipam"
)

func TestNamesakesWithDifferentRoutes(t *testing.T) {
	t.Parallel()
	logs := func(node, project, host, state string) nodeEntry {
		labels := map[string]string{"traefik.http.routers." + node + ".rule": "Host(`" + host + "`)"}
		return nodeEntry{
			node:  member{ID: ipam.NodeID(node), Name: node},
			entry: entry{Service: project + "/logs", Container: dockerapi.Container{State: state, Labels: labels}},
		}
	}
	namedOnBoth := func(joined bool) (all []api.Placement) {
		for _, node := range []string{"server", "home"} {
			all = append(all, api.Placement{Project: "tools", Node: node, Recorded: true, Joined: joined, Services: []string{"logs"}, Named: []string{"logs"}})
		}
		return all
	}
	atHome := logs("home", "tools", "home.test", dockerapi.Running)
	for _, tt := range []struct {
		name       string
		second     nodeEntry
		placements []api.Placement
		want       int
	}{
		{"two instances of one stack", atHome, nil, 1},
		{"named in unrelated projects", atHome, namedOnBoth(false), 1},
		{"named in one project", atHome, namedOnBoth(true), 0},
		{"the same route", logs("home", "tools", "server.test", dockerapi.Running), nil, 0},
		{"another project", logs("home", "other", "home.test", dockerapi.Running), nil, 0},
		{"stopped", logs("home", "tools", "home.test", dockerapi.Exited), nil, 0},
		{"an update on one machine", logs("server", "tools", "new.test", dockerapi.Running), nil, 0},
	} {
		in := inputOf(map[ipam.NodeID]*report{"server": {}, "home": {}}, "")
		in.network.Members = []member{{ID: "server", Name: "server"}, {ID: "home", Name: "home"}}
		for _, e := range []nodeEntry{logs("server", "tools", "server.test", dockerapi.Running), tt.second, tt.second} {
			in.reports[e.node.ID].Containers = append(in.reports[e.node.ID].Containers, e.entry)
		}
		placements := func() []api.Placement { return tt.placements }
		if got := in.namesakeProblems(placements); len(got) != tt.want {
			t.Errorf("%s: got %+v", tt.name, got)
		}
		in.isConnected = true
		if got := in.namesakeProblems(placements); len(got) > 0 {
			t.Errorf("%s: a connected network keeps unrelated projects apart, but got %+v", tt.name, got)
		}
		in.network.Splits = project.Splits{"tools": {"home"}}
		if got := in.namesakeProblems(placements); len(got) != tt.want {
			t.Errorf("%s: in a split project, got %+v", tt.name, got)
		}
	}
}
