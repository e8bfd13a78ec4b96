package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// The types of Raft's events in `stellar events`. Their subject is a node's name.
const (
	eventLeader = "leader"
	eventVote   = "vote"
)

// raftEventInterval is how often the members, the leader and the votes are compared with the previous observation.
const raftEventInterval = 2 * time.Second

// raftObservation is what this node knows about the leader and the votes at one moment.
type raftObservation struct {
	leader  ipam.NodeID
	term    uint64
	members []raftstore.Peer
}

type raftEvent struct{ kind, subject, message string }

// raftEventLog turns successive observations into events.
type raftEventLog struct {
	mu      sync.Mutex                          // guards what follows, and keeps the events in order
	record  func(kind, subject, message string) // nil before WatchRaft
	last    raftObservation
	members memberLog
}

// add records events. The caller holds l.mu.
func (l *raftEventLog) add(events []raftEvent) {
	for _, e := range events {
		l.record(e.kind, e.subject, e.message)
	}
}

// WatchRaft records each change of the members, the leader and the votes, until ctx ends. record must not block.
func (n *Member) WatchRaft(ctx context.Context, record func(kind, subject, message string)) error {
	n.raftEvents.mu.Lock()
	n.raftEvents.record = record
	n.raftEvents.mu.Unlock()
	for {
		n.ObserveRaft()
		if !chans.Wait(ctx, chans.NextTick(raftEventInterval)) {
			return nil
		}
	}
}

// ObserveRaft records the changes since the last observation at once.
func (n *Member) ObserveRaft() {
	log := &n.raftEvents
	log.mu.Lock()
	defer log.mu.Unlock()
	if log.record == nil {
		return
	}
	stats := n.Store.QuickStats()
	now := raftObservation{leader: stats.Leader, term: stats.Term, members: n.Store.Peers()}
	n.observeMembers()
	log.add(now.changesSince(log.last, n.NameOf))
	log.last = now
}

// changesSince returns the events between an earlier observation and o. The first known list of members causes none.
func (o raftObservation) changesSince(before raftObservation, nameOf func(ipam.NodeID) string) (events []raftEvent) {
	name := nameOf(cmp.Or(o.leader, before.leader))
	switch {
	case o.leader == "" && before.leader != "":
		events = append(events, raftEvent{eventLeader, name, "this node has lost contact with the leader " + name})
	case o.leader != "" && (o.leader != before.leader || o.term != before.term):
		events = append(events, raftEvent{eventLeader, name, fmt.Sprintf("%s is the leader in term %d", name, o.term)})
	}
	if len(before.members) == 0 || len(o.members) == 0 {
		return events
	}
	was, now := before.voters(), o.voters()
	addVotes := func(ids, except []ipam.NodeID, change string) {
		for _, id := range ids {
			if !slices.Contains(except, id) {
				events = append(events, raftEvent{eventVote, nameOf(id), fmt.Sprintf("%s %s (voters: %d)", nameOf(id), change, len(now))})
			}
		}
	}
	addVotes(was, now, "has lost its vote")
	addVotes(now, was, "has become a voter")
	return events
}

func (o raftObservation) voters() (ids []ipam.NodeID) {
	for _, m := range o.members {
		if m.Voter {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
