package project

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"stellar.io/stellar/api"
)

// machines parses a comma-separated list of machines, which it names a, b, c and so on. By default, a machine has a
// record with the stopped service db. The word "@NETWORK" makes the service run in that network. The word "with:ab" says
// that the machine has joined a and b; without it, "joined" stands for the join of an earlier release.
func machines(list string) (all []api.Placement) {
	for i, words := range strings.Split(list, ",") {
		has := func(word string) bool { return slices.Contains(strings.Fields(words), word) }
		p := api.Placement{Project: "shop", Node: string(rune('a' + i)), Recorded: !has("unrecorded"), Joined: has("joined"), Up: has("up")}
		p.NodeID = "id-" + p.Node
		for word := range strings.FieldsSeq(words) {
			if nodes, isList := strings.CutPrefix(word, "with:"); isList {
				p.Joined = true
				for _, node := range nodes {
					p.JoinedWith = append(p.JoinedWith, "id-"+string(node))
				}
			}
		}
		if !has("empty") {
			p.Services = []string{"db"}
		}
		if _, network, runs := strings.Cut(words, "@"); runs {
			p.Running, p.Networks = p.Services, []string{network}
		}
		all = append(all, p)
	}
	return all
}

var serviceNames = []string{"app", "db", "DB"}

// randomMachines draws the placements of one project name.
func randomMachines(t *rapid.T) (all []api.Placement) {
	subset := func(names ...string) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return rapid.Bool().Draw(t, "without "+name) })
	}
	for i := range rapid.IntRange(2, 5).Draw(t, "machines") {
		p := api.Placement{Project: "shop", Node: fmt.Sprint("node", i), Recorded: rapid.Bool().Draw(t, "recorded"), Up: rapid.Bool().Draw(t, "up")}
		p.Joined, p.Services = p.Recorded && rapid.Bool().Draw(t, "joined"), subset(serviceNames...)
		p.Networks = subset("front", "back", "public")
		if len(p.Networks) > 0 {
			p.Running = p.Services
		}
		all = append(all, p)
	}
	return all
}

// TestMembersAgree checks that all members of a project find the same members, and the same machines for each service.
func TestMembersAgree(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		all := randomMachines(t)
		for i := range all {
			all[i].NodeID = all[i].Node
			if all[i].Joined {
				all[i].JoinedWith = rapid.SliceOfN(rapid.SampledFrom(nodesOf(all)), 0, 2).Draw(t, "joined with")
			}
		}
		opinionOf := func(node string) string {
			seen := rapid.Permutation(all).Draw(t, "order")
			for i := range seen {
				seen[i].Local = seen[i].Node == node
			}
			p := Of(Local("shop", seen), seen)
			homes := p.HomeOf("app")
			if p.Has("app") {
				homes = append(homes, node)
			}
			return fmt.Sprint("members ", p.Members(), ", app on ", slices.Sorted(slices.Values(homes)))
		}
		for _, own := range all {
			for _, member := range Of(own, all).Members() {
				if here, there := opinionOf(own.Node), opinionOf(member); here != there {
					t.Fatalf("%s finds %s, but %s finds %s", own.Node, here, member, there)
				}
			}
		}
	})
}

func TestForCommand(t *testing.T) {
	t.Parallel()
	join, external := Command{Join: true, OwnNetworks: true}, Command{Networks: []string{"public"}}
	for _, tt := range []struct {
		name, machines string
		command        Command
		peers          string
	}{
		{"nothing to join", "stopped", join, ""},
		{"a join prefers members", "stopped, stopped, @other, up", join, "d"},
		{"a join prefers running namesakes", "stopped, stopped, @other", join, "c"},
		{"a join of a stopped project", "stopped, stopped, joined empty", join, "b"},
		{"only external networks", "stopped, @public, @other", external, ""},
		{"--join with only external networks", "stopped, @public, @other", Command{Join: true, Networks: external.Networks}, "b"},
		{"a first join leaves out a namesake in a shared network", "stopped, up @public, @public", join, "b"},
		{"a further join leaves it out too", "stopped, with:c @public, @public, @public", join, "b c"},
		{"a namesake of a split project", "@public, with:c @public, @public", external, ""},
		{"a machine that was joined while it is down", "unrecorded empty, with:a @public", external, "b"},
		{"own networks need --join", "@public, joined @public", Command{Networks: []string{"public"}, OwnNetworks: true}, ""},
	} {
		all := machines(tt.machines)
		p := ForCommand(all[0], all, tt.command)
		if got := strings.Join(nodesOf(p.Peers()), " "); got != tt.peers || p.Split() != (got != "") {
			t.Errorf("%s: the peers are %q, and split is %t", tt.name, got, p.Split())
		}
	}
}
