package names

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"stellar.io/stellar/ipam"
)

const (
	// A machine is looked at every lookPause. After deadAfter attempts of lookTime each that
	// nothing has answered, not even by a refusal, it is dead: 8 s after its end at the
	// latest. From then on it is looked at more often, and its return noticed within 1.5 s.
	lookPause, lookTime = 3 * time.Second, 1500 * time.Millisecond
	deadAfter           = 3
	backPause, backTime = 500 * time.Millisecond, time.Second
)

// watchMachines looks after each machine of the zone until ctx ends.
func (s *Server) watchMachines(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	watched := map[ipam.NodeID]context.CancelFunc{}
	at := map[ipam.NodeID]netip.AddrPort{}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		there := map[ipam.NodeID]bool{}
		for _, m := range s.zone.others() {
			there[m.ID] = true
			if at[m.ID] == m.At || m.Name == s.settings.Load().Node {
				continue
			}
			if stop := watched[m.ID]; stop != nil {
				stop()
			}
			watching, stop := context.WithCancel(ctx)
			watched[m.ID], at[m.ID] = stop, m.At
			tasks.Go(func() { s.watch(watching, m, alive) })
		}
		for id, stop := range watched {
			if !there[id] {
				stop()
				delete(watched, id)
				delete(at, id)
			}
		}
		select {
		case <-ctx.Done():
			for _, stop := range watched {
				stop()
			}
			return
		case <-tick.C:
		}
	}
}

// watch takes a machine's endpoints out of the answers while it is dead. One that has never
// answered is not judged: it may be where nobody can call it.
func (s *Server) watch(ctx context.Context, m Machine, probe func(context.Context, netip.AddrPort, time.Duration) (answers, known bool)) {
	var missed int
	seen := s.zone.isSilent(m.ID) // the process before has judged it
	if seen {
		missed = deadAfter
	}
	for ctx.Err() == nil {
		pause, limit := lookPause, lookTime
		dead := missed >= deadAfter
		if dead {
			pause, limit = backPause, backTime
		}
		start := time.Now()
		switch answers, known := probe(ctx, m.At, limit); {
		case !known:
		case answers:
			missed, seen = 0, true
		case seen:
			missed++
			pause = limit - time.Since(start) // an unreachable route fails the probe at once
		}
		if now := missed >= deadAfter; now != dead {
			s.judged(m, now)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

func (s *Server) judged(m Machine, dead bool) {
	if !s.zone.setSilent(m.ID, dead) {
		return
	}
	s.wake(s.dirty)
	if dead {
		s.log.Warn("a machine does not answer: its containers are left out", "machine", m.Name, "address", m.At)
	} else {
		s.log.Info("a machine answers again: its containers are back", "machine", m.Name, "address", m.At)
	}
}

// alive reports whether a machine answers, by taking a connection or by refusing it. What
// goes wrong on this host proves nothing of the other.
func alive(ctx context.Context, at netip.AddrPort, limit time.Duration) (answers, known bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
	switch {
	case err == nil:
		_ = c.(*net.TCPConn).SetLinger(0) // leaves nothing behind
		c.Close()
		return true, true
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET):
		return true, true
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), // whichever clock is first
		errors.Is(err, syscall.ETIMEDOUT), errors.Is(err, syscall.EHOSTUNREACH):
		return false, true
	}
	return false, false
}
