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
	// probeSoon is the interval between probes while a container is not ready. probePause is the interval once it is
	// ready. A replica that closes its port stays in DNS answers until the next probe, so for up to probePause.
	probeSoon, probePause = 100 * time.Millisecond, 250 * time.Millisecond
	// probeTime is the timeout of a probe. A container becomes unready after probeMisses consecutive timeouts, or after a
	// single refused connection.
	probeTime   = time.Second
	probeMisses = 2
)

// target is a port whose readiness is probed.
type target struct {
	owner ipam.Owner
	at    netip.AddrPort
}

// probe repeatedly checks whether a container accepts TCP connections, until ctx ends.
func (a *Announcer) probe(ctx context.Context, t target) {
	var misses int
	for ctx.Err() == nil {
		ready, sure := acceptsConnection(ctx, t.at)
		misses++
		if ready {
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

// acceptsConnection reports whether a TCP connection to the address succeeds. sure is false if the attempt failed for any reason other
// than a refused connection.
func acceptsConnection(ctx context.Context, at netip.AddrPort) (yes, sure bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
	if err != nil {
		return false, errors.Is(err, syscall.ECONNREFUSED)
	}
	_ = c.Close()
	return true, true
}
