package plainnet

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

// running returns a running container for a name such as "diary/app@server". A network with the prefix "plain:" is a
// plain one.
func running(name string, networks ...string) Container {
	service, node, _ := strings.Cut(name, "@")
	c := Container{Node: node, Name: service, Container: name, Running: true}
	if project, service, ok := strings.Cut(service, "/"); ok {
		c.Project, c.Service = project, service
	}
	for _, network := range networks {
		if plain, ok := strings.CutPrefix(network, "plain:"); ok {
			c.PlainNetworks = append(c.PlainNetworks, plain)
		} else {
			c.Networks = append(c.Networks, network)
		}
	}
	return c
}

func stopped(c Container) Container {
	c.Running = false
	return c
}

func TestBetween(t *testing.T) {
	t.Parallel()
	const join = "on node server: stellar docker connect diary_default --join"
	app, db := running("diary/app@server", "edge", "plain:diary_default"), running("diary/db@home", "diary-default")
	optedOut := app
	optedOut.OptedOut = true
	for _, tt := range []struct {
		name string
		all  Containers // the client, the server and other containers
		want string
	}{
		{"the client's network is plain", Containers{app, db}, join},
		{"the server's network is plain", Containers{running("diary/app@home", "diary-default"), running("diary/db@server", "plain:diary_default")}, join},
		{"both are plain", Containers{app, running("diary/db@home", "plain:diary_default")}, "on node home: stellar docker connect diary_default; then " + join},
		{"the project's own network comes first", Containers{running("diary/app@server", "plain:back", "plain:diary_default"), running("diary/db@home", "back", "diary-default")}, join},
		{"a shared network needs no join", Containers{running("proxy@server", "plain:edge"), running("diary/db@home", "edge")}, "on node server: stellar docker connect edge"},
		{"another project's network", Containers{running("backup@server", "plain:diary_default"), db}, join},
		{"the containers share another network", Containers{app, running("diary/db@home", "diary-default", "edge")}, ""},
		{"they share no network on one host", Containers{app, running("diary/db@home", "diary-back")}, ""},
		{"independent stacks", Containers{app, db, running("diary/db@server", "plain:diary_default")}, ""},
		{"an independent stack with a stopped database", Containers{app, db, stopped(running("diary/db@server"))}, ""},
		{"a guest of an independent stack", Containers{running("backup@server", "plain:diary_default"), db, running("diary/db@server")}, ""},
		{"unrelated plain networks", Containers{running("a@server", "plain:proxy"), running("b@home", "plain:proxy")}, ""},
		{"the server is stopped", Containers{app, stopped(db)}, ""},
		{"the client has opted out", Containers{optedOut, db}, ""},
	} {
		var got string
		if gap, ok := tt.all.Between(tt.all[0], tt.all[1]); ok {
			got = gap.Fix()
		}
		if got != tt.want {
			t.Errorf("%s: the fix is %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestInProjects(t *testing.T) {
	t.Parallel()
	app := running("diary/app@server", "edge", "plain:diary_default")
	db := api.ServiceInstance{Project: "diary", Service: "db", Node: "home", Container: "db", State: api.ServiceRunning, Networks: []string{"diary-default"}}
	assigned := api.ServiceInstance{Project: "diary", Service: "db", Node: "server", State: api.ServiceAbsent}
	for _, tt := range []struct {
		name     string
		docker   []Container
		services []api.ServiceInstance
		want     bool
	}{
		{"a database of nerdctl or of an earlier release", []Container{app}, []api.ServiceInstance{db}, true},
		{"the database is assigned to the client's machine", []Container{app}, []api.ServiceInstance{db, assigned}, false},
		{"the client reaches a replica", []Container{app, running("diary/db@attic", "edge")}, []api.ServiceInstance{db}, false},
		{"neither network is in the cluster", []Container{app, running("diary/db@home", "plain:diary_default")}, nil, false},
	} {
		got := false
		for _, g := range Of(api.ServiceList{Items: tt.services, DockerContainers: tt.docker}).InProjects() {
			got = got || g.Client.Service == "app"
		}
		if got != tt.want {
			t.Errorf("%s: app has a gap: %t, want %t", tt.name, got, tt.want)
		}
	}
}
