package feeder

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// A container that is not ready is asked every probeSoon, one that is every probePause:
	// from its end on, its service's name leads there for that long at most.
	probeSoon, probePause = 100 * time.Millisecond, 250 * time.Millisecond
	// probeTime is how long it may take to take a connection. probeMisses times in a row it
	// may take longer; a refusal counts at once.
	probeTime   = time.Second
	probeMisses = 2
)

// target is a port whose readiness is probed.
type target struct {
	owner ipam.Owner
	at    netip.AddrPort
}

// probe looks whether a container takes connections, until ctx ends.
func (a *Announcer) probe(ctx context.Context, t target) {
	var misses int
	for ctx.Err() == nil {
		ready, sure := takes(ctx, t.at)
		if misses++; ready {
			misses = 0
		}
		pause := probePause
		if sure || misses >= probeMisses {
			a.setReady(ctx, t, ready)
			if !ready {
				pause = probeSoon
			}
		}
		chans.Sleep(ctx, pause)
	}
}

// setReady records the result of a probe, unless the probe has been ended.
func (a *Announcer) setReady(ctx context.Context, t target, ready bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if was, probed := a.ready[t]; ctx.Err() == nil && (!probed || was != ready) {
		a.ready[t] = ready
		a.Changed()
	}
}

// takes reports whether somebody takes a connection, and whether a no is certain.
func takes(ctx context.Context, at netip.AddrPort) (yes, sure bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
	if err != nil {
		return false, errors.Is(err, syscall.ECONNREFUSED)
	}
	_ = c.Close()
	return true, true
}
