package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// lookAhead shows the leader's state by View until this node's own has reached it.
// It reports whether the state is ahead of what was shown.
func (f *fsm) lookAhead(st *ipam.State) bool {
	f.telling.Lock()
	defer f.telling.Unlock()
	f.mu.Lock()
	newer := f.failed == nil && st.Index() > f.state.Index() && (f.ahead == nil || st.Index() > f.ahead.Index())
	if newer {
		f.ahead = st
		f.wake()
	}
	f.mu.Unlock()
	if newer {
		f.onApply(st.Index(), nil)
	}
	return newer
}

// overtake drops the leader's state when this node's own has reached it. It reports
// whether what was just applied is news to those who look. The caller holds mu.
func (f *fsm) overtake() bool {
	if f.ahead == nil {
		return true
	}
	news := f.state.Index() > f.ahead.Index()
	if f.state.Index() >= f.ahead.Index() {
		f.ahead = nil
	}
	return news
}

// recallAhead returns the results of a committed entry from the leader's state, if that is shown and
// has them. A member whose disk is full applies nothing, and learns them in no other way.
func (f *fsm) recallAhead(data []byte) (results []ipam.Result, known bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.failed != nil || f.ahead == nil {
		return nil, false
	}
	return f.ahead.Recall(data)
}

// aheadAt returns the index of the leader's state that is shown, 0 when it is not.
func (f *fsm) aheadAt() uint64 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.ahead == nil {
		return 0
	}
	return f.ahead.Index()
}

const (
	aheadPoll  = 50 * time.Millisecond  // how often keepCurrent looks at a leader that is late
	aheadGrace = 150 * time.Millisecond // how long Raft has to catch up before the fetch
	aheadAsk   = 2 * time.Second        // how long the leader may take to say how far it is
	aheadRetry = time.Second            // after a failure
)

// keepCurrent keeps View from showing an old state: after a start with peers, and
// after a time without a leader, it asks the leader how far it is, and when Raft has
// not brought this node there soon, fetches the leader's state and shows that.
func (s *Store) keepCurrent(ctx context.Context, r *raft.Raft) {
	if s.cfg.FetchState == nil || s.trans == nil {
		return
	}
	away := true
	s.activity.watch(ctx, aheadPoll, func() <-chan time.Time {
		addr, leader := r.LeaderWithID()
		contact := lastContact(r, time.Now())
		switch {
		case r.State() == raft.Leader:
			away = false
			return nil
		case leader == "":
			away = true
			return nil
		case contact < 0 || contact > s.cfg.HeartbeatTimeout:
			away = true
		case !away: // the library forgets a silent leader, which is signalled
			return chans.NextTick(time.Second)
		case s.catchUp(ctx, r, nodeID(leader), string(addr)):
			away = false
		default:
			chans.Sleep(ctx, aheadRetry)
		}
		return time.After(aheadPoll)
	})
}

// catchUp reports whether View shows all that the leader had committed.
func (s *Store) catchUp(ctx context.Context, r *raft.Raft, leader ipam.NodeID, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if s.cfg.Forward != nil {
		actx, acancel := context.WithTimeout(ctx, aheadAsk)
		index, err := s.leaderIndex(actx, r, leader, addr)
		acancel()
		if err == nil {
			wctx, wcancel := context.WithTimeout(ctx, aheadGrace)
			err = s.fsm.wait(wctx, index)
			wcancel()
		}
		if err == nil {
			return true
		}
	} else if !chans.Sleep(ctx, aheadGrace) {
		return false
	}
	err := s.fetch(ctx, leader, addr)
	if err != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("cannot fetch the leader's state, will retry", "leader", leader.Short(), "error", err)
	}
	return err == nil
}

// fetch shows the leader's state, when it is newer than ours and of our cluster.
func (s *Store) fetch(ctx context.Context, leader ipam.NodeID, addr string) error {
	body, err := s.cfg.FetchState(ctx, leader, addr)
	if err != nil {
		return err
	}
	st, info, err := readBackup(body)
	if err = errors.Join(err, body.Close()); err != nil {
		return err
	}
	if err := s.sameCluster(info); err != nil {
		return err
	}
	if st.Index() <= s.fsm.index() || s.history.hasDiverged() {
		return nil
	}
	if err := s.checkSnapshot(ctx, leader, st); err != nil {
		return err
	}
	if s.fsm.lookAhead(st) {
		s.cfg.Logger.Info("showing the leader's state until raft has caught up", "leader", leader.Short(), "index", st.Index())
	}
	return nil
}

// sameCluster checks a snapshot's cluster and generation against ours, if there is one yet.
func (s *Store) sameCluster(info SnapshotInfo) (err error) {
	s.View(func(st *ipam.State) {
		c, ok := st.Cluster()
		switch {
		case !ok:
		case c.ID != info.Cluster:
			err = fmt.Errorf("%w: it is from cluster %s, but this cluster is %s", ErrOtherCluster, info.Cluster, c.ID)
		case info.Generation < c.Generation:
			err = fmt.Errorf("%w: generation %d, but this node is at %d", ErrOtherCluster, info.Generation, c.Generation)
		}
	})
	return err
}
