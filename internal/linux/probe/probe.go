// Package probe sends the test packets of all diagnostic commands. A Source is the host or another network namespace, a
// Probe is one of Echo, PathMTU, TCP, DNSServer, DNSRecursion and DNSLookup, and each probe returns a Result:
//
//	result := probe.In(container.FD()).Send(ctx, probe.TCP{Target: target, Timeout: time.Second})
//
// A probe returns as soon as its result is known, so only lost packets make it wait. Probes share no state, and may run
// concurrently from one Source.
package probe

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/linux/nsx"
)

// Source is where probes start.
type Source struct {
	// Address is the source address of Echo, PathMTU and TCP. If it is zero, the kernel chooses one.
	Address netip.Addr

	namespace netns.NsHandle
	isHost    bool
	err       error
}

// Host returns the source in the network namespace of the thread that sends.
func Host() Source { return Source{isHost: true} }

// In returns the source in the network namespace with the given descriptor, which must stay open while probes are sent.
func In(namespace int) Source { return Source{namespace: netns.NsHandle(namespace)} }

// Unavailable returns a source that could not be opened. Each of its probes is NotSent, with the given error.
func Unavailable(err error) Source { return Source{err: err} }

// From returns a copy of the source with another Address.
func (s Source) From(address netip.Addr) Source {
	s.Address = address
	return s
}

// Probe describes the packets to send, and their target.
type Probe interface {
	// send runs on a thread in the source's network namespace. It must open its sockets on the calling goroutine.
	send(ctx context.Context, from netip.Addr) Result
}

// Send sends a probe, and blocks until its result is known or ctx ends.
func (s Source) Send(ctx context.Context, p Probe) (result Result) {
	err := s.enter(func() error {
		result = p.send(ctx, s.Address)
		return nil
	})
	if err != nil {
		return Result{Outcome: NotSent, Err: err}
	}
	return result
}

// enter calls fn in the source's network namespace.
func (s Source) enter(fn func() error) error {
	switch {
	case s.err != nil:
		return s.err
	case s.isHost:
		return fn()
	}
	return nsx.Do(s.namespace, fn)
}

// Outcome classifies a Result.
type Outcome uint8

// The outcomes of a probe.
const (
	NotSent     Outcome = iota // The probe failed on this host or was canceled, so nothing is known about the path.
	Answered                   // The target answered as expected.
	Refused                    // The target or a firewall refused the connection, or a DNS server returned an error.
	Unreachable                // A router or the sender's kernel reported that the target cannot be reached.
	Silent                     // Nothing came back in time.
)

// Result is the result of any probe.
type Result struct {
	Outcome Outcome
	// Err says what has happened, without naming the source or the target. It is nil only for Answered.
	Err error

	Sent int             // the number of requests of Echo and DNSServer
	RTTs []time.Duration // the round-trip time of each such request that was answered

	MTU int // the largest packet that PathMTU got through

	Addresses []netip.Addr // the answer to DNSLookup
	Server    netip.Addr   // the server that has given that answer
}

// OK reports whether the target has answered as expected.
func (r Result) OK() bool { return r.Outcome == Answered }

// IsLost reports whether the probe was sent, and the target has neither answered nor refused it.
func (r Result) IsLost() bool { return r.Outcome == Silent || r.Outcome == Unreachable }

var errNoAnswer = errors.New("no answer")

// failure classifies the error of a socket operation.
func failure(err error) Result {
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return Result{Outcome: Silent, Err: errNoAnswer}
	}
	if errors.Is(err, io.EOF) {
		return Result{Outcome: Refused, Err: errors.New("the connection was closed without an answer")}
	}
	call, isSyscall := errors.AsType[*os.SyscallError](err)
	switch {
	case !isSyscall:
		return Result{Outcome: NotSent, Err: err}
	case errors.Is(call.Err, syscall.ECONNREFUSED), errors.Is(call.Err, syscall.ECONNRESET):
		return Result{Outcome: Refused, Err: call.Err}
	case call.Syscall == "socket", call.Syscall == "bind":
		return Result{Outcome: NotSent, Err: call.Err}
	}
	return Result{Outcome: Unreachable, Err: call.Err}
}
