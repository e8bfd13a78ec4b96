package project

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
)

func TestNeedsJoin(t *testing.T) {
	t.Parallel()
	up, public := Command{OwnNetworks: true}, []string{"public"}
	external := Command{Networks: public}
	for _, tt := range []struct {
		name, machines string
		command        Command
		needs          string
		split          bool
	}{
		{"up elsewhere", "unrecorded empty, up", up, "b", false},
		{"split and down elsewhere", "stopped, joined", up, "b", false},
		{"a stopped namesake", "stopped, stopped", up, "", false},
		{"a member", "joined, joined up", up, "", true},
		{"new in a shared network", "unrecorded empty, unrecorded @public", external, "", false},
		{"set up apart in a shared network", "unrecorded @public, unrecorded @public", external, "", false},
		{"set up apart, and down", "stopped, @public", external, "", false},
		{"joined without the flag by an earlier release", "joined @public, joined @public", external, "", true},
		{"a member without a record", "unrecorded @public, joined @public", external, "", true},
		{"stopped beside a project that an earlier release has split", "unrecorded empty, joined @public", external, "b", false},
		{"stopped beside a split project", "unrecorded empty, with:c @public, @public", external, "", false},
		{"connecting beside a split project with a list", "unrecorded empty, with:c @public, @public", Command{Connect: true, Networks: public}, "", false},
		{"connecting beside a namesake", "unrecorded empty, @public", Command{Connect: true, Networks: public}, "", false},
		{"connecting beside a split project", "unrecorded empty, joined @public", Command{Connect: true, Networks: public}, "b", true},
		{"a split project connects beside a namesake", "joined up, joined up, unrecorded @public", Command{Connect: true, Networks: public}, "c", true},
	} {
		all := machines(tt.machines)
		p := ForCommand(all[0], all, tt.command)
		if got := p.NeedsJoin(); got != tt.needs || p.Split() != tt.split {
			t.Errorf("%s: needs a join with %q, and split is %t", tt.name, got, p.Split())
		}
		tt.command.Join = true
		if got := ForCommand(all[0], all, tt.command).NeedsJoin(); got != "" {
			t.Errorf("%s: needs a join with %q despite --join", tt.name, got)
		}
	}
}

func database(stopped bool, networks ...string) Container {
	return Container{Name: "shop-db-1", Stopped: stopped, Container: workload.Container{Service: "db", Networks: networks, WritableMounts: []string{"/srv/data"}}}
}

func TestConnectFindsStrays(t *testing.T) {
	t.Parallel()
	inProxy := database(false)
	inProxy.InCluster = true
	web := Container{Container: workload.Container{Service: "web", Networks: []string{"front"}}}
	for _, tt := range []struct {
		name, machines string
		container      Container
		want           string
	}{
		{"a second database", "unrecorded empty, up @front", database(false, "front"), "[{db [b] shop-db-1 }]"},
		{"a stopped copy", "unrecorded empty, up @front", database(true, "front"), "[]"},
		{"a copy outside the cluster", "unrecorded empty, up @front", database(false), "[]"},
		{"a copy in another connected network", "unrecorded @public, up @front", inProxy, "[{db [b] shop-db-1 }]"},
		{"a record from before the split", "stopped, up @front", database(false, "front"), "[{db [b] shop-db-1 }]"},
		{"a copy that the user has accepted", "joined up @back, joined up @front", database(false, "front"), "[]"},
		{"a third machine's namesake", "unrecorded empty, up @front, unrecorded @front", web, "[]"},
	} {
		all := machines(tt.machines)
		p := ForCommand(all[0], all, Command{Connect: true, Join: true, OwnNetworks: true, Networks: tt.container.Networks})
		if got := fmt.Sprint(p.Connect([]Container{tt.container}).Strays); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

// TestConnectTakesNoName carries out random connections that Connect permits. Afterwards, no machine's agent may find a
// new stray copy among the running containers.
func TestConnectTakesNoName(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		before := randomMachines(t)
		own, db := before[0], database(rapid.Bool().Draw(t, "stopped"), "front")
		if !own.Recorded {
			own.Services = own.Running
			before[0] = own
		}
		command := Command{Connect: true, Join: rapid.Bool().Draw(t, "join"), OwnNetworks: rapid.Bool().Draw(t, "own network"), Networks: db.Networks}
		p := ForCommand(own, before, command)
		connection := p.Connect([]Container{db})
		if p.NeedsJoin() != "" || len(connection.Strays) > 0 {
			return
		}
		now := own
		if !db.Stopped {
			now.Running, now.Networks = append(slices.Clone(own.Running), "db"), append(slices.Clone(own.Networks), "front")
		}
		if !own.Recorded {
			now.Services = now.Running
		}
		if command.OwnNetworks {
			saved := api.Placement{}
			if own.Recorded {
				saved = own
			}
			saved = Changed(saved, connection.Change)
			now.JoinedWith = saved.JoinedWith
			now.Recorded, now.Up, now.Joined, now.Services, now.Volumes = true, true, saved.Joined, saved.Services, saved.Volumes
		}
		after := append([]api.Placement{now}, before[1:]...)
		if !db.Stopped && isStray(now, after, db.Container) {
			t.Fatalf("the connected database loses its names: %+v", after)
		}
		for _, other := range before[1:] {
			for _, service := range other.Running {
				c := workload.Container{Service: service, WritableMounts: db.WritableMounts}
				if isStray(other, after, c) && !isStray(other, before, c) {
					t.Fatalf("%s loses its names on %s: %+v", service, other.Node, after)
				}
			}
		}
	})
}
