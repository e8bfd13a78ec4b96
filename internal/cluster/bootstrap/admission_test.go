package bootstrap

import (
	"context"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// newTestAdmission returns the admission of a cluster with a worker node. The machine with Key{1} answers at "here", and
// no listed machine answers.
func newTestAdmission(census Census, entries ...string) *Admission {
	census.Cluster, census.IsControl, census.HasWorker = "c", true, true
	return &Admission{
		List: listOf(func(_ context.Context, address string, _ Request) Answer {
			if key, answers := map[string]Key{"here": {1}, "elsewhere": {2}}[address]; answers {
				return Answer{Key: key}
			}
			return Answer{Err: errSilent}
		}, entries...),
		Census:      func() Census { return census },
		CreateToken: func(_ context.Context, role string) (api.Secret, error) { return api.Secret(role), nil },
		Release:     func(ipam.NodeID) error { return nil },
	}
}

func TestOnlyReinstalledMachineTakesItsPlace(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		member   Member
		voters   int
		replaces bool
	}{
		"a dead worker node":          {Member{Address: "here", IsDead: true}, 1, true},
		"a dead voter of three":       {Member{Address: "here", IsDead: true, Votes: true}, 3, true},
		"a dead voter of two":         {Member{Address: "here", IsDead: true, Votes: true}, 2, false},
		"a machine that answers":      {Member{Address: "here"}, 3, false},
		"an address of another key":   {Member{Address: "elsewhere", IsDead: true}, 3, false},
		"an address without an agent": {Member{Address: "nowhere", IsDead: true}, 3, false},
	} {
		tt.member.Node = "old"
		a := newTestAdmission(Census{Voters: tt.voters, Members: map[string]Member{"web": tt.member}})
		reply := a.Respond(t.Context(), Key{1}, Request{Name: "web", Node: "new"})
		needsFlag := reply.Token == "" && strings.Contains(reply.Fix, "--replace web")
		if reply.Replace != tt.replaces || needsFlag == tt.replaces {
			t.Errorf("%s: %+v", name, reply)
		}
		if typed := a.Respond(t.Context(), Key{1}, Request{Name: "web", Node: "new", Replace: true}); typed.Token == "" {
			t.Errorf("%s, with --replace: %+v", name, typed)
		}
	}
}

func TestNamesakeOfSilentEntryWaits(t *testing.T) {
	t.Parallel()
	a := newTestAdmission(Census{}, "cp2.example.com:9640", "10.0.0.13:9640")
	for name, want := range map[string]string{"cp2": "", "CP2.lan": "", "cp21": api.RoleNode, "10": api.RoleNode} {
		if reply := a.Respond(t.Context(), Key{1}, Request{Name: name}); reply.Token != want {
			t.Errorf("%s: %+v, want the token %q", name, reply, want)
		}
	}
}
