package ipam

import "testing"

// voterDecisions is what SetVoters stores for a cluster whose second node may be demoted.
type voterDecisions struct {
	Target  int
	Demoted bool
}

func decisionsOf(s *State) voterDecisions {
	return voterDecisions{s.VoterTarget(), s.Demoted(nodeID(2))}
}

func TestSetVoters(t *testing.T) {
	t.Parallel()
	refused(t, New(), ErrNotInitialized, SetVoters{Target: 5})
	s := cluster(t, 3)
	ok(t, s, SetVoters{Target: 5})
	ok(t, s, SetVoters{Node: nodeID(2), Demoted: true})
	unchanged(t, s, SetVoters{5, nodeID(2), true})
	equal(t, "after a snapshot", decisionsOf(restoredFrom(t, s)), voterDecisions{5, true})
	c, _ := s.Cluster()
	equal(t, "level", c.Level, VotersLevel)

	for _, invalid := range []Command{
		SetVoters{Target: 1}, SetVoters{Target: 4}, SetVoters{Target: 9}, SetVoters{Demoted: true}, SetVoters{Node: "b"},
		Set{settingVoterTarget, "7"}, Set{settingDemoted + string(nodeID(1)), "true"},
	} {
		refused(t, s, ErrInvalid, invalid)
	}
	refused(t, s, ErrNodeNotFound, SetVoters{7, nodeID(9), true})

	ok(t, s, SetVoters{Target: 3, Node: nodeID(2)})
	equal(t, "the defaults", decisionsOf(s), voterDecisions{})
}

func TestDemotionEndsWithTheMember(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, SetVoters{Node: nodeID(2), Demoted: true}, tokenCmd(9), rejoinCmd(true, true))
	equal(t, "the former record is demoted", s.Demoted(nodeID(2)), false)
	equal(t, "the same machine is demoted after a damaged store", s.Demoted(nodeID(9)), true)
	ok(t, s, RemoveNode{Node: nodeID(9), Force: true})
	equal(t, "a removed node is demoted", s.Demoted(nodeID(9)), false)
	equal(t, "check", s.Check(), nil)
}

// A restore changes no vote, so the later decision holds, also if it has returned to the default.
func TestVoterDecisionsAfterRestore(t *testing.T) {
	t.Parallel()
	chosen, defaults := SetVoters{5, nodeID(2), true}, SetVoters{3, nodeID(2), false}
	for _, order := range [][2]SetVoters{{chosen, defaults}, {defaults, chosen}} {
		live := cluster(t, 2)
		ok(t, live, SetVoters{Target: 7})
		ok(t, live, order[0])
		backup := restoredFrom(t, live)
		ok(t, live, order[1])
		merged, err := backup.ForRestore(live, 1)
		if err != nil {
			t.Fatal(err)
		}
		equal(t, "decisions", decisionsOf(merged), decisionsOf(live))
	}
}
