package raftstore

import (
	"context"
	"io"
	"sync"
	"time"

	"stellar.io/stellar/ipam"
)

// One heartbeat per second costs 440 MB of traffic a month. Frequent heartbeats let a follower switch servers quickly,
// but that is useless if the cluster has only one voter. In such a cluster, a follower behind a NAT asks for slower
// heartbeats, because its connection may be metered. Earlier releases neither send nor read this request.
const (
	slowBeat = 4 * time.Second
	maxBeat  = 10 * time.Second
)

// wantedBeat returns the heartbeat interval that this follower should request.
func (f *follower) wantedBeat() time.Duration {
	f.mu.Lock()
	single := f.standing != nil && f.standing.leader != "" && len(voters(f.standing.members)) == 1
	f.mu.Unlock()
	var facts ipam.Facts
	if single {
		f.s.View(func(s *ipam.State) { facts, _ = s.Facts(f.s.cfg.NodeID) })
	}
	if facts.Hidden {
		return slowBeat
	}
	return beatEvery
}

// beatSlack returns the time to add to the follower's timeout when heartbeats arrive at the given interval.
func beatSlack(beat time.Duration) time.Duration {
	if beat == beatEvery {
		return 0
	}
	return beat
}

// pace sends the desired heartbeat interval to the server if that interval has changed.
func (in *inbound) pace() error {
	beat := in.f.wantedBeat()
	if beatSlack(beat) == in.slack {
		return nil
	}
	in.slack = beatSlack(beat)
	in.f.mu.Lock()
	in.f.slack = in.slack
	in.f.mu.Unlock()
	if err := in.conn.SetWriteDeadline(time.Now().Add(followSilence)); err != nil {
		return err
	}
	_, err := in.conn.Write([]byte{byte(beat / time.Second)})
	return err
}

// exchange runs both directions of the stream until one fails, and closes the connection.
func (s *stream) exchange(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var reader sync.WaitGroup
	reader.Go(func() { cancel(s.readPace()) })
	cancel(s.run(ctx))
	s.f.ring.leave(s) // Leave the ring first, because Close may block on the follower.
	_ = s.conn.Close()
	reader.Wait()
	return context.Cause(ctx)
}

// readPace reads the heartbeat intervals that the follower requests, and passes them to s.run until the connection ends.
func (s *stream) readPace() error {
	if err := s.conn.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	for b := make([]byte, 1); ; {
		if _, err := io.ReadFull(s.conn, b); err != nil {
			return err
		}
		select {
		case <-s.pace: // Discard an older request that s.run has not read yet.
		default:
		}
		s.pace <- min(max(time.Duration(b[0])*time.Second, beatEvery), maxBeat)
	}
}
