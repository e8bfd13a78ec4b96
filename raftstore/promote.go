package raftstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// health says whether a member is ready to vote, and since when that has been so.
type health struct {
	good  bool
	since time.Time
}

// keepVoters gives votes and takes them away as planVoters says, until ctx ends with
// this node's leadership. It never removes a member.
func (s *Store) keepVoters(ctx context.Context, r *raft.Raft) {
	if s.cfg.Voters < 0 {
		return
	}
	interval := min(max(s.cfg.StabilizeTime/10, 20*time.Millisecond), time.Second)
	var members map[raft.ServerID]health
	failing := "" // the error that was logged
	s.activity.watch(ctx, interval, func() <-chan time.Time {
		first := members == nil
		if members = s.examine(r, members); first { // the members have had no time to answer
			return time.After(interval)
		}
		stabilizing := s.stabilizing(members)
		err := s.changeVoters(ctx, r, members)
		switch {
		case err == nil:
			failing = ""
		case ctx.Err() == nil && !errors.Is(err, ErrNoLeader) && err.Error() != failing:
			failing = err.Error()
			s.cfg.Logger.Warn("cannot change the voters, will retry", "error", err)
		}
		if err != nil || stabilizing {
			return time.After(interval)
		}
		return chans.NextTick(min(5*interval, time.Second))
	})
}

// stabilizing reports whether a member's health has changed within StabilizeTime.
func (s *Store) stabilizing(members map[raft.ServerID]health) bool {
	for _, h := range members {
		if time.Since(h.since) < s.cfg.StabilizeTime {
			return true
		}
	}
	return false
}

// examine returns the health of all members; before is what it returned last.
func (s *Store) examine(r *raft.Raft, before map[raft.ServerID]health) map[raft.ServerID]health {
	now := time.Now()
	members := make(map[raft.ServerID]health)
	for _, m := range servers(r) {
		h, known := before[m.ID]
		if good := s.ready(r, m.ID) == nil; !known || h.good != good {
			h = health{good, now}
		}
		// A gap may lie between two calls.
		if resumed := s.trans.contacts.get(m.ID).resumed; h.good && resumed.After(h.since) {
			h.since = resumed
		}
		members[m.ID] = h
	}
	return members
}

// changeVoters takes one step of planVoters' plan.
func (s *Store) changeVoters(ctx context.Context, r *raft.Raft, members map[raft.ServerID]health) error {
	var seats []seat
	for _, m := range servers(r) {
		h, known := members[m.ID]
		if !known {
			continue // it has just joined
		}
		seats = append(seats, seat{
			id: m.ID, voter: m.Suffrage == raft.Voter, leader: m.ID == raft.ServerID(s.cfg.NodeID),
			eligible: s.eligible(m.ID),
			healthy:  h.good, since: time.Since(h.since),
		})
	}
	v := planVoters(s.voterTarget(), s.cfg.StabilizeTime, s.cfg.DeadTime, seats)
	if v.leader != "" {
		return s.transfer(ctx, r, v.leader)
	}
	// A dead voter loses its vote before another gets one: the majority must not grow
	// while it is down. One that answers votes until its successor does.
	if len(v.promote) > 0 && len(v.demote) > 0 && members[v.demote[0]].good {
		v.demote = nil
	}
	for _, id := range v.demote {
		if err := s.changeVote(ctx, r, ChangeDemote, id); err != nil {
			return err
		}
	}
	for _, id := range v.promote {
		if err := s.changeVote(ctx, r, ChangePromote, id); err != nil {
			return err
		}
	}
	return nil
}

// voterTarget returns the number of voters to maintain. A target in the replicated state overrides Config.Voters.
func (s *Store) voterTarget() (target int) {
	s.View(func(state *ipam.State) { target = state.VoterTarget() })
	return cmp.Or(target, s.cfg.Voters)
}

func (s *Store) eligible(id raft.ServerID) bool {
	return s.cfg.Eligible == nil || s.cfg.Eligible(nodeID(id))
}

func (s *Store) changeVote(ctx context.Context, r *raft.Raft, op ChangeOp, id raft.ServerID) error {
	err := s.reconfigure(ctx, r, Change{Op: op, Node: nodeID(id)}, true)
	if err == nil {
		s.cfg.Logger.Info("changed who votes", "change", string(op), "peer", nodeID(id).Short())
	}
	return err
}

// seat is one member, as the plan for the voters sees it.
type seat struct {
	id       raft.ServerID
	voter    bool
	leader   bool
	eligible bool          // may become or stay a voter
	healthy  bool          // answers, stores entries, is in our term and close behind
	since    time.Duration // for how long it has been healthy, or unwell
}

// votes is what should change.
type votes struct {
	promote, demote []raft.ServerID
	leader          raft.ServerID // that should lead; "": whoever does
}

// planVoters says who should vote. It aims at an odd number of voters: one more than an odd
// number stands no more failures but can lose one more vote. So
//
//   - an even number is made odd: without a voter that should not vote, which also
//     completes an exchange, or with one more up to the target;
//   - below the target two are promoted together, or none;
//   - a dead voter, and one that should not vote, changes places with a candidate;
//   - voters beyond the target stay: an operator wanted them.
//
// Without a candidate a dead voter keeps its vote, because it may return when others have
// failed. planVoters never demotes a healthy, eligible voter and never removes a member.
func planVoters(target int, stable, dead time.Duration, seats []seat) votes {
	var all, lost, unwanted, candidates []seat
	for _, s := range seats {
		switch {
		case !s.voter:
			if s.eligible && s.healthy && s.since >= stable {
				candidates = append(candidates, s)
			}
			continue
		case !s.healthy && s.since >= dead && !s.leader:
			lost = append(lost, s)
		case !s.eligible:
			unwanted = append(unwanted, s)
		}
		all = append(all, s)
	}
	slices.SortFunc(candidates, longest)
	slices.SortFunc(lost, longest)
	slices.SortFunc(unwanted, longest)

	if to := successorOf(all, unwanted); to != "" {
		return votes{leader: to}
	}
	going := append(lost, unwanted...)
	ineligible := slices.IndexFunc(going, func(s seat) bool { return !s.eligible })
	n := len(all)
	even := n%2 == 0
	switch {
	case even && ineligible >= 0:
		return votes{demote: []raft.ServerID{going[ineligible].id}}
	case even && n < target && len(candidates) > 0:
		return votes{promote: ids(candidates[:1])}
	case n+2 <= target && len(candidates) >= 2:
		return votes{promote: ids(candidates[:2])}
	case len(going) > 0 && len(candidates) > 0:
		return votes{promote: ids(candidates[:1]), demote: ids(going[:1])}
	}
	return votes{}
}

// successorOf returns who should take over from a leader that should not vote.
func successorOf(voters, unwanted []seat) raft.ServerID {
	if !slices.ContainsFunc(unwanted, func(s seat) bool { return s.leader }) {
		return ""
	}
	best := seat{since: -1}
	for _, s := range voters {
		if s.eligible && s.healthy && !s.leader && s.since > best.since {
			best = s
		}
	}
	return best.id
}

// longest orders seats by how long they have been in their state, then by id.
func longest(a, b seat) int { return cmp.Or(cmp.Compare(b.since, a.since), cmp.Compare(a.id, b.id)) }

func ids(seats []seat) []raft.ServerID {
	var list []raft.ServerID
	for _, s := range seats {
		list = append(list, s.id)
	}
	return list
}
