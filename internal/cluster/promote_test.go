package cluster

import (
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/admin"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

func TestRefusedPromotionChangesNothing(t *testing.T) {
	t.Parallel()
	a := serveNode(t, "a", nil)
	// At this address another node answers, so neither can be dialled.
	_, hidden := a.addFollower(t, "b", a.address, time.Now())
	_, silent := a.addFollower(t, "c", a.address, time.Now())
	lone.Propose(t, a.p.Store, ipam.SetFacts{Facts: ipam.Facts{Node: hidden.Node, Hidden: true}})
	nodes := admin.Backend{Ready: func() (*admin.Parts, error) { return a.p.AdminParts(), nil }}
	for id, want := range map[ipam.NodeID]string{hidden.Node: "behind a NAT", silent.Node: "is unreachable"} {
		for _, force := range []bool{false, true} {
			if _, err := nodes.PromotePeer(t.Context(), api.RaftChange{Node: string(id), Force: force}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("force %t: %v, want %q", force, err, want)
			}
		}
		a.p.Store.View(func(s *ipam.State) {
			if m, _ := s.Node(id); m.Role != ipam.RoleNode {
				t.Errorf("%s has become a %s", m.Name, m.Role)
			}
		})
	}
}

// TestDemotionLasts: the leader does not give the vote back, although fewer than three nodes vote.
func TestDemotionLasts(t *testing.T) {
	t.Parallel()
	a := serveNode(t, "a", nil)
	serveNode(t, "b", a)
	change := api.RaftChange{Node: string(serveNode(t, "c", a).Identity().ID)}
	a.awaitVoters(t, 3)
	nodes := admin.Backend{Ready: func() (*admin.Parts, error) { return a.p.AdminParts(), nil }}

	demoted, err := nodes.DemotePeer(t.Context(), change)
	if want := (api.RaftQuorum{Voters: 2, Answering: 2}); err != nil || demoted.Voter || *demoted.Quorum != want {
		t.Fatalf("demote: %+v, %v", demoted, err)
	}
	time.Sleep(2 * raftstore.DefaultConfig().StabilizeTime)
	if voters := a.p.Store.Stats().Voters; voters != 2 {
		t.Errorf("%d voters after the demotion", voters)
	}

	promoted, err := nodes.PromotePeer(t.Context(), change)
	if want := (api.RaftQuorum{Voters: 3, Answering: 3, Tolerates: 1}); err != nil || promoted.Demoted || *promoted.Quorum != want {
		t.Errorf("promote: %+v, %v", promoted, err)
	}
}
