package raftstore

import (
	"context"
	"io"
	"sync"
	"time"

	"stellar.io/stellar/ipam"
)

// Beats every second cost 440 MB a month. They let a follower leave a silent server quickly, which
// gains nothing while a single voter decides everything. So a follower behind a NAT, whose line may
// be metered, then asks for fewer. A server of an earlier release reads no request and keeps its
// pace, and a follower of one sends none.
const (
	slowBeat = 4 * time.Second
	maxBeat  = 10 * time.Second
)

// wantedBeat returns the interval between beats that suits this follower.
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

// beatSlack returns how much longer than at the usual pace the server may be silent.
func beatSlack(beat time.Duration) time.Duration {
	if beat == beatEvery {
		return 0
	}
	return beat
}

// pace asks the server for another interval if this follower wants one.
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
	s.f.ring.leave(s) // Close may wait for the follower
	_ = s.conn.Close()
	reader.Wait()
	return context.Cause(ctx)
}

// readPace passes the follower's requests to run until the connection ends.
func (s *stream) readPace() error {
	if err := s.conn.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	for b := make([]byte, 1); ; {
		if _, err := io.ReadFull(s.conn, b); err != nil {
			return err
		}
		select {
		case <-s.pace: // outdated
		default:
		}
		s.pace <- min(max(time.Duration(b[0])*time.Second, beatEvery), maxBeat)
	}
}
