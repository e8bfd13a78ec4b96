package ipam

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// VotersLevel is the Level that introduced SetVoters.
const VotersLevel = 8

const (
	// settingVoterTarget holds the number of voters that the leader maintains. It is absent for defaultVoterTarget.
	settingVoterTarget = "voters"
	// settingDemoted is the prefix of the setting demoted/ID, whose value is "true" while the node must not get a vote.
	settingDemoted = "demoted/"

	defaultVoterTarget = 3
)

var voterTargets = []int{defaultVoterTarget, 5, 7}

// SetVoters records an operator's decisions about Raft's voters. It changes no vote itself: the leader reads the
// decisions with State.VoterTarget and State.Demoted. It is refused with ErrNodeNotFound or ErrNodeRemoved if Node is
// not a member.
type SetVoters struct {
	// Target is the number of voters that the leader maintains: 3, 5 or 7. Zero keeps the present target.
	Target int
	// Node is the member to which Demoted applies. It may be empty if Target is set.
	Node    NodeID
	Demoted bool
}

// VoterTarget returns the number of voters that the leader maintains, or 0 if that is the default of three.
func (s *State) VoterTarget() int {
	target, _ := strconv.Atoi(s.Setting(settingVoterTarget)) // An absent setting gives 0.
	return target
}

// Demoted reports whether an operator has demoted the node, so that the leader must not give it a vote.
func (s *State) Demoted(id NodeID) bool { return s.Setting(settingDemoted+string(id)) != "" }

func (c SetVoters) validate() error {
	if c.Target != 0 && !slices.Contains(voterTargets, c.Target) {
		return fmt.Errorf("%w: %d voters: use 3, 5 or 7", ErrInvalid, c.Target)
	}
	setsOnlyTarget := c.Target != 0 && c.Node == "" && !c.Demoted
	if !setsOnlyTarget && !c.Node.Valid() {
		return fmt.Errorf("%w: node id %.64q", ErrInvalid, c.Node)
	}
	return nil
}

func (c SetVoters) apply(t *tx) Result {
	if t.cluster.ID == "" {
		return Result{Err: ErrNotInitialized}
	}
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	if c.Node != "" {
		if _, err := t.member(c.Node); err != nil {
			return Result{Err: err}
		}
		t.setDemoted(c.Node, c.Demoted)
	}
	switch c.Target {
	case 0:
	case defaultVoterTarget:
		t.putSetting(settingVoterTarget, "")
	default:
		t.putSetting(settingVoterTarget, strconv.Itoa(c.Target))
	}
	return Result{}
}

func (t *tx) setDemoted(id NodeID, demoted bool) {
	value := ""
	if demoted {
		value = "true"
	}
	t.putSetting(settingDemoted+string(id), value)
}

// checkVoterSetting validates a setting of SetVoters. If the value is empty, it checks only the key.
func (t *tables) checkVoterSetting(key, value string) error {
	valid := value == "5" || value == "7"
	if id, ok := strings.CutPrefix(key, settingDemoted); ok {
		if n, known := t.nodes.get(NodeID(id)); !known || n.Removed {
			return fmt.Errorf("the demoted node %q is not a member", id)
		}
		valid = value == "true"
	}
	if value != "" && (!valid || t.cluster.Level < VotersLevel) {
		return fmt.Errorf("%s is %q at level %d", key, value, t.cluster.Level)
	}
	return nil
}
