package project

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/ipam"
)

func TestJoinNamesItsMachines(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]string{
		"stopped, unrecorded @public, @other":          "id-b",
		"stopped, up @public, unrecorded @public":      "id-b",
		"stopped, stopped":                             "id-b",
		"stopped, with:c @public, @public, @public":    "id-b id-c",
		"with:b @public, @public, unrecorded @public":  "id-b",
		"stopped, joined @public, unrecorded @public":  "", // An earlier release has split the project.
		"joined @public, joined @public, with: @other": "",
	} {
		all := machines(list)
		change := ForCommand(all[0], all, Command{Join: true, Networks: []string{"public"}}).Change()
		if got := strings.Join(change.JoinedWith, " "); got != want || !change.Joined {
			t.Errorf("%s: got %+v, want a join with %q", list, change, want)
		}
	}
}

// TestLaterNamesakeStaysApart starts a project with plain `docker compose` on the machine d, in the network of a split
// project of the same name.
func TestLaterNamesakeStaysApart(t *testing.T) {
	t.Parallel()
	all := machines("unrecorded @public, with:a @public, with:ab @public, unrecorded @public")
	if got := Of(all[0], all).Members(); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("the members are %q", got)
	}
	if got := Of(all[3], all).ContainerVerdict(database(false, "public").Container); got != workload.Adopted {
		t.Errorf("the verdict on the namesake's database is %v", got)
	}
	if left := machines("stopped, with:c"); Of(left[0], left).AcceptingJoin().Split() || len(Of(left[1], left).Peers()) > 0 {
		t.Error("a stopped namesake takes the place of a member that has left")
	}
	splits := SplitsOf(slices.Values([]ipam.Placement{Encode("id-b", all[1]), Encode("id-c", all[2])}))
	for node, want := range map[ipam.NodeID]bool{"id-a": true, "id-c": true, "id-d": false} {
		if got := splits.InOneProject(Identity{Node: "id-b", Project: "shop"}, Identity{Node: node, Project: "shop"}); got != want {
			t.Errorf("the projects on b and %s are one: got %t", node, got)
		}
	}
}

func TestJoinedWithIsReplicated(t *testing.T) {
	t.Parallel()
	const self, joiner = ipam.NodeID("00000000000000000000000000000001"), ipam.NodeID("00000000000000000000000000000002")
	record := api.Placement{Project: "shop", Recorded: true, Joined: true, JoinedWith: []string{string(self)}, Uses: []string{"proxy"}}
	stored := Encode(joiner, record)
	if err := (ipam.Envelope{Commands: []ipam.Command{ipam.SetPlacement{Placement: stored}}}).Validate(); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff(record, Decode(stored)); diff != "" {
		t.Errorf("(-encoded +decoded):\n%s", diff)
	}
	all := Placements(ipam.New(), []Published{{Placement: stored, NodeName: "b"}}, self, nil)
	if own := Local("shop", all); own.NodeID != string(self) {
		t.Errorf("a node without a container of the project finds %+v", own)
	}
}
