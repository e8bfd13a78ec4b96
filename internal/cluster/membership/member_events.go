package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// This file records the events of other nodes. Joins and removals come from the replicated state. Losses and returns
// come from surveys, which ask what `stellar node ls` asks.
//
// A survey costs calls to other nodes, so only the leader and a node without a leader survey all the time. The other
// nodes survey when their leader changes, and when their events are read. The leader reads their events whenever its
// own result changes. An idle machine at home therefore sends nothing for these events.

// The types of the members' events in `stellar events`. Their subject is a node's name.
const (
	eventJoined   = "node-joined"
	eventLost     = "node-lost"
	eventReturned = "node-returned"
	eventRemoved  = "node-removed"
)

const (
	// surveyInterval is the minimum time between two surveys. It also bounds the calls of requestSurveys.
	surveyInterval = 4 * time.Second
	// lostAfter is the number of consecutive surveys that a member must miss to be lost. They span 12 s, which outlasts
	// the restart of an agent and an election.
	lostAfter = 4
	// lostAtStartAfter replaces lostAfter for a member that has not answered since this agent started. The surveys span
	// a minute, in which all running members reconnect to a rebooted server.
	lostAtStartAfter = 16
	// maxSurveys limits the surveys after one request, in case they stay inconclusive on a slow link.
	maxSurveys = 2 * lostAtStartAfter
)

// memberRecord holds the state that the events last reported for one member.
type memberRecord struct {
	name   string
	status string // api.NodeReady or api.NodeLost; "" until the first verdict after the agent's start
	misses int    // consecutive surveys in which the member has not answered
}

// memberLog turns the member list and the surveys into events. It is nil until the first member list.
type memberLog map[ipam.NodeID]*memberRecord

// update returns the removals and joins since the last call. The first call returns none. nodes includes tombstones.
// A member that is merely missing is kept, because it registers again after a restore.
func (l *memberLog) update(nodes []ipam.Node) []raftEvent {
	isFirst := *l == nil
	if isFirst {
		*l = memberLog{}
	}
	var removals, joins []raftEvent
	for _, m := range nodes {
		switch _, known := (*l)[m.ID]; {
		case m.Removed && known:
			delete(*l, m.ID)
			removals = append(removals, raftEvent{eventRemoved, m.Name, m.Name + " was removed from the cluster"})
		case m.Removed, known:
		case isFirst:
			(*l)[m.ID] = &memberRecord{name: m.Name}
		default:
			(*l)[m.ID] = &memberRecord{name: m.Name, status: api.NodeReady}
			joins = append(joins, raftEvent{eventJoined, m.Name, m.Name + " has joined the cluster"})
		}
	}
	return append(removals, joins...) // A replaced node leaves before its successor joins.
}

// noteSurvey returns the losses and returns that a survey shows. A member that was lost before the agent's start causes
// no event until it returns. isSettled is false while a member needs another survey.
func (l memberLog) noteSurvey(statuses survey) (events []raftEvent, isSettled bool) {
	isSettled = true
	for id, status := range statuses {
		r := l[id]
		if r == nil {
			continue
		}
		before := r.status
		r.note(status)
		isSettled = isSettled && r.status == status
		switch {
		case before == api.NodeReady && r.status == api.NodeLost:
			events = append(events, raftEvent{eventLost, r.name, r.name + " does not answer"})
		case before == api.NodeLost && r.status == api.NodeReady:
			events = append(events, raftEvent{eventReturned, r.name, r.name + " answers again"})
		}
	}
	return events, isSettled
}

// note takes the member's status in one survey.
func (r *memberRecord) note(status string) {
	switch status {
	case api.NodeReady:
		r.status, r.misses = status, 0
	case api.NodeLost:
		r.misses++
		if r.misses >= lostAtStartAfter || r.status != "" && r.misses >= lostAfter {
			r.status = status
		}
	default:
		r.misses = 0
	}
}

// observeMembers records joins and removals. The caller holds n.raftEvents.mu. A replica that has not caught up is
// ignored, because it replays old joins.
func (n *Member) observeMembers() {
	if n.confirmed.Load() {
		n.raftEvents.add(n.raftEvents.members.update(n.allNodes()))
	}
}

// allNodes returns the replica's nodes, including routers and tombstones.
func (n *Member) allNodes() (nodes []ipam.Node) {
	n.Store.View(func(s *ipam.State) { nodes = slices.Collect(s.Nodes()) })
	return nodes
}

// RequestSurvey makes WatchPresence find out which members answer, within surveyInterval. It does not block.
func (n *Member) RequestSurvey() { n.surveyRequested.Store(true) }

// WatchPresence records the members that are lost or return, until ctx ends. WatchRaft must run too.
func (n *Member) WatchPresence(ctx context.Context) error {
	var last survey
	var lastTerm uint64
	var surveysLeft int
	for chans.Wait(ctx, chans.NextTick(surveyInterval)) {
		stats := n.Store.QuickStats()
		leads, hasLeader := stats.State == "leader", stats.Leader != ""
		isRequested := n.surveyRequested.Swap(false)
		leaderIsGoneOrNew := !hasLeader || stats.Term != lastTerm
		if isRequested || leads || leaderIsGoneOrNew {
			surveysLeft = maxSurveys
		}
		if surveysLeft == 0 || n.Port == nil || n.CutOff() != nil {
			continue
		}
		surveysLeft--
		now := n.survey(ctx, hasLeader)
		if isSettled := n.recordSurvey(now); isSettled && hasLeader {
			surveysLeft = 0
		}
		if leads && now.changesLosses(last) {
			n.requestSurveys(ctx, now)
		}
		last, lastTerm = now, stats.Term
	}
	return nil
}

func (n *Member) recordSurvey(s survey) (isSettled bool) {
	log := &n.raftEvents
	log.mu.Lock()
	defer log.mu.Unlock()
	events, isSettled := log.members.noteSurvey(s)
	log.add(events)
	return isSettled && log.members != nil
}

// survey maps each other member to api.NodeReady if its agent answers, to api.NodeLost, or to api.NodeUnknown.
type survey map[ipam.NodeID]string

// changesLosses reports whether s has other lost members than an earlier survey.
func (s survey) changesLosses(before survey) bool {
	for id, status := range s {
		if (status == api.NodeLost) != (before[id] == api.NodeLost) {
			return true
		}
	}
	return false
}

// survey finds out which members answer. It blocks as long as Presence does.
func (n *Member) survey(ctx context.Context, hasLeader bool) survey {
	others := slices.DeleteFunc(n.allNodes(), func(m ipam.Node) bool { return m.Removed || m.ID == n.id.ID })
	if len(others) == 0 {
		return nil
	}
	presence, result := n.Presence(ctx), survey{}
	for _, m := range others {
		result[m.ID] = presence.agentStatus(m, hasLeader)
	}
	return result
}

// agentStatus is like Status, but returns api.NodeUnknown in two cases that occur without a leader:
//   - Only the member's machine is known to answer. A stopped agent would otherwise seem to return in each election.
//   - A follower has no server, and its machine is not known to be down. It may have no server left that it can reach.
func (p Presence) agentStatus(m ipam.Node, hasLeader bool) string {
	status := p.Status(m)
	_, wasCalled := p.Following.silent[m.ID]
	isAgentKnown := p.Raft[m.ID] != "" || p.Following.Heard[m.ID] || wasCalled
	mayLackServer := !hasLeader && p.Following.shouldFollow(m) && !p.Peers.Of(m.ID).Down()
	if !isAgentKnown && (status == api.NodeReady || mayLackServer) {
		return api.NodeUnknown
	}
	return status
}

// requestSurveys reads the events of each member that answers, which makes that member call RequestSurvey. A member
// that is cut off surveys anyway, because it has no leader.
func (n *Member) requestSurveys(ctx context.Context, statuses survey) {
	ctx, cancel := context.WithTimeout(ctx, surveyInterval)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, m := range n.otherNodes() {
		if statuses[m.ID] != api.NodeReady {
			continue
		}
		calls.Go(func() {
			err := n.RelayTo(ctx, m.ID, m.Address).Events(ctx, api.EventQuery{Tail: -1}, func(api.Event) error { return nil })
			if err != nil {
				n.log.Debug("cannot tell a node that a member is lost or back", "node", m.Name, "err", err)
			}
		})
	}
}
