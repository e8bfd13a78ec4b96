package monitor

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"time"
)

// probeTimeout lets the kernel repeat a lost SYN once, after synRetry.
const probeTimeout, synRetry = 1500 * time.Millisecond, time.Second

// result is the outcome of one probe.
type result int

const (
	inconclusive result = iota // the probe failed on this host
	answered
	unanswered
)

// Answers sends one probe outside any Monitor, and reports whether the target answers before ctx ends.
func Answers(ctx context.Context, t Target) bool { return connect(ctx, t) == answered }

// connect probes a target. An accepted and a refused connection are both answers.
func connect(ctx context.Context, t Target) result {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var d net.Dialer
	if t.Source.IsValid() {
		d.LocalAddr = &net.TCPAddr{IP: t.Source.AsSlice()}
	}
	c, err := d.DialContext(ctx, "tcp", t.Addr.String())
	switch {
	case err == nil:
		_ = c.(*net.TCPConn).SetLinger(0) // leaves no socket in TIME_WAIT
		_ = c.Close()
		return answered
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET):
		return answered
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), // whichever timer is first
		errors.Is(err, syscall.ETIMEDOUT), errors.Is(err, syscall.EHOSTUNREACH):
		return unanswered
	}
	return inconclusive
}
