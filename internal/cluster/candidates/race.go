package candidates

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"time"
)

const (
	// stagger is the head start of an attempt over the next one (RFC 8305).
	stagger = 250 * time.Millisecond
	// handshakeGrace delays the next attempt once an attempt has established its TCP connection. This avoids a second
	// TLS handshake with a distant node that answers at two addresses.
	handshakeGrace = 750 * time.Millisecond
	// probeAttempts is how many connections Connect starts at most.
	probeAttempts = 6
)

// Attempt is one way to connect to a node. It must call connected when the other end has answered and only the
// handshake remains, and must return soon after ctx ends.
type Attempt func(ctx context.Context, connected func()) (net.Conn, error)

// Race runs staggered connection attempts and returns the first connection that succeeds. Each attempt starts when the
// previous attempt fails, or after a short delay. If no host answers, all attempts start within the first half of ctx's
// timeout.
//
// If final returns true for an error, Race stops and returns that error. If all attempts fail, it returns the first
// attempt's error. Race waits for all started attempts before it returns. The list must not be empty.
func Race(ctx context.Context, attempts []Attempt, final func(error) bool) (net.Conn, error) {
	if len(attempts) == 1 {
		return attempts[0](ctx, func() {})
	}
	type result struct {
		index int
		conn  net.Conn
		err   error
	}
	delay := stagger
	if deadline, ok := ctx.Deadline(); ok {
		delay = min(delay, time.Until(deadline)/time.Duration(2*len(attempts)))
	}
	ctx, cancel := context.WithCancel(ctx)
	results, connected := make(chan result), make(chan struct{})
	started, running := 0, 0
	defer func() {
		cancel()
		for range running {
			if r := <-results; r.err == nil {
				_ = r.conn.Close()
			}
		}
	}()
	run := func(i int) {
		conn, err := attempts[i](ctx, func() {
			select {
			case connected <- struct{}{}:
			case <-ctx.Done():
			}
		})
		results <- result{i, conn, err}
	}
	errs := make([]error, len(attempts))
	next := time.NewTimer(0)
	defer next.Stop()
	for running > 0 || started < len(attempts) {
		select {
		case <-next.C:
			if started < len(attempts) {
				go run(started)
				started, running = started+1, running+1
				next.Reset(delay)
			}
		case <-connected:
			next.Reset(handshakeGrace)
		case r := <-results:
			running--
			if r.err == nil || final(r.err) {
				return r.conn, r.err
			}
			errs[r.index] = r.err
			next.Reset(0)
		}
	}
	return nil, cmp.Or(errs...)
}

// Connect opens a TCP connection within timeout. It starts several staggered attempts, because the kernel waits a
// second before it retransmits a SYN. With a single attempt, one lost packet could make an open port look closed.
func Connect(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	attempt := func(ctx context.Context, _ func()) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", address)
	}
	return Race(ctx, slices.Repeat([]Attempt{attempt}, probeAttempts), func(err error) bool { return !IsTimeout(err) })
}

// IsTimeout reports whether err says that no answer came in time.
func IsTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}
