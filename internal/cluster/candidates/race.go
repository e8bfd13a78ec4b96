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
	// handshakeGrace is the head start of an attempt from its TCP connection on. It spares the
	// second TLS handshake with a distant node that answers at two addresses.
	handshakeGrace = 750 * time.Millisecond
	// probeAttempts is how many connections Connect starts at most.
	probeAttempts = 6
)

// Attempt makes a connection in one way. It calls connected when somebody has answered and only
// a handshake remains, and returns soon after ctx ends.
type Attempt func(ctx context.Context, connected func()) (net.Conn, error)

// Race starts the attempts in order, each when the one before has failed or had its head start,
// and returns the first connection. All start in the first half of ctx's time, if nobody answers.
// An error for which final reports true ends the race and is returned; otherwise Race returns the
// error of the first attempt. No attempt runs when Race returns. There must be at least one.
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

// Connect makes a TCP connection within timeout. It starts several, so that lost packets do not
// make an open port look closed; the kernel repeats a lost SYN only after a second.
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
