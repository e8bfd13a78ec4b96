package membership

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// Standbys returns the non-voting servers of a cluster that has a single voter, sorted by name. A standby has the log
// and the CA key, so it can take over. It does not vote, because a cluster with two voters stops when either of them
// fails.
func (n *Member) Standbys() (standbys []ipam.Node) {
	voters := 0
	for _, other := range n.Store.Peers() {
		if other.Voter {
			voters++
		} else if m := n.Node(other.ID); m.Role == ipam.RoleServer && !m.Removed {
			standbys = append(standbys, m)
		}
	}
	if voters != 1 {
		return nil
	}
	slices.SortFunc(standbys, func(a, b ipam.Node) int { return strings.Compare(a.Name, b.Name) })
	return standbys
}

// Successors returns the standbys that may get the vote when the only voter leaves: those that are not demoted.
func (n *Member) Successors() []ipam.Node {
	return slices.DeleteFunc(n.Standbys(), func(m ipam.Node) bool { return n.Demoted(m.ID) })
}

// standbyFile is the file in the data directory that stores a standbyRecord, so that the standby is known even if the
// store is damaged.
const standbyFile = "standby.json"

// standbyRecord identifies the server that can take over from this node. It is zero unless this node is the only voter
// and has a standby.
type standbyRecord struct {
	Name    string `json:"name,omitempty"`
	Address string `json:"address,omitempty"`
}

// rememberStandby records in standbyFile which server can take over if this node fails. It writes the file only if the
// record has changed.
func (n *Member) rememberStandby() {
	var now standbyRecord
	if standbys := n.Standbys(); len(standbys) > 0 && n.Votes(n.id.ID) {
		now = standbyRecord{standbys[0].Name, standbys[0].Address}
	}
	if saved := n.savedStandby.Load(); saved != nil && *saved == now {
		return
	}
	var was standbyRecord
	err := atomicfile.ReadJSON(n.Path(standbyFile), &was)
	unreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
	if was != now || unreadable {
		if err := atomicfile.WriteJSON(n.Path(standbyFile), now); err != nil {
			n.log.Warn("cannot save the standby's name", "err", err)
			return
		}
	}
	n.savedStandby.Store(&now)
}

// MayHoldCAKey reports whether a node is a voter or a standby.
func (n *Member) MayHoldCAKey(id ipam.NodeID) bool {
	return n.Votes(id) || slices.ContainsFunc(n.Standbys(), func(m ipam.Node) bool { return m.ID == id })
}

// Alone reports whether this node is the cluster's only member. A router counts as another member.
func (n *Member) Alone() bool {
	alone := len(n.Store.Peers()) <= 1 && n.Votes(n.id.ID)
	n.Store.View(func(s *ipam.State) {
		for m := range s.Nodes() {
			alone = alone && (m.Removed || m.ID == n.id.ID)
		}
	})
	return alone
}

// TakeoverHint tells the operator how to recover if the missing voters never return. It returns "" if this node has no
// advice. The hint starts with "only if", because a recovery would split a cluster whose voters are merely unreachable.
func (n *Member) TakeoverHint() string {
	voters, votes := n.Voters(), n.Votes(n.id.ID)
	switch standbys := n.Standbys(); {
	case len(voters) > 1 && votes:
		return "only if most voters are lost for good, " + cause.FixRecover().On("one that is left").Quoted()
	case len(voters) != 1 || votes:
		return ""
	case len(standbys) > 0:
		return "only if " + voters[0] + " is lost for good, " + cause.FixRecover().On(standbys[0].Name).Quoted()
	}
	return "only if " + voters[0] + " is lost for good, on a new machine with its backup: " + hint.AsRoot("stellar cluster restore FILE").Elsewhere().Quoted()
}

// outcome is like Outcome, but adds a recovery hint if the cluster has no leader.
func (n *Member) outcome(err error) error {
	if errors.Is(err, raftstore.ErrNoLeader) && !errors.Is(err, raftstore.ErrUnknownOutcome) {
		return api.Errorf(api.CodeNoLeader, "%w", err).WithHint(n.noLeaderHint())
	}
	return Outcome(err)
}

func (n *Member) noLeaderHint() string {
	if n.OutOfRaft() {
		return "this node was removed from Raft; to bring it back: `" + n.reenterFix() + "`"
	}
	if n.Diverged() {
		return "the leader was rolled back; `stellar status` prints the fix"
	}
	return strings.TrimSuffix("`stellar check` names the cause; "+n.TakeoverHint(), "; ")
}

// errLastVoter refuses to remove the only voter, and says how another node can take over.
func (n *Member) errLastVoter(id ipam.NodeID) error {
	name := n.NameOf(id)
	refusal := api.Errorf(api.CodeConflict, "cannot remove %s, the last voter", name)
	if successors := n.Successors(); len(successors) > 0 {
		return refusal.WithHint("once " + successors[0].Name + " answers, it can take over; on " + name + ": `stellar cluster leave`")
	}
	if demoted := n.Standbys(); len(demoted) > 0 {
		return refusal.WithHint("make another node a voter first: `stellar raft promote " + demoted[0].Name + " --force`")
	}
	var hints []string
	others := slices.DeleteFunc(append(n.otherNodes(), n.Node(n.id.ID)), func(m ipam.Node) bool { return m.ID == id })
	if i := slices.IndexFunc(others, func(m ipam.Node) bool { return !n.InRaft(m.ID) && !n.BehindNAT(m.ID) }); i >= 0 {
		hints = append(hints, "make another node a voter first: `stellar raft promote "+others[i].Name+" --force`")
	}
	hints = append(hints, "to move to a new control node, add it first: `stellar node add USER@HOST`")
	if len(others) > 0 {
		hints = append(hints, "to end the cluster, remove each other node first: `stellar node rm "+others[0].Name+"`")
	}
	return refusal.WithHint(strings.Join(hints, "; "))
}
