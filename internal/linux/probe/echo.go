package probe

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/linux/ping"
)

// Echo sends ICMP echo requests. It is Answered if at least one request gets a reply.
type Echo struct {
	Target netip.Addr
	Count  int
	Size   int // the payload in bytes
	// Interval is the longest pause between two requests. After a reply, the next request follows at once.
	Interval time.Duration
	Timeout  time.Duration // for each request
	// TTL, unless it is 0, makes IPv4 requests expire at a router on the path. The router's report then counts as a
	// reply, and the first reply ends the probe, because routers limit the rate of such reports.
	TTL int
}

func (e Echo) send(ctx context.Context, from netip.Addr) Result {
	socket, err := openEchoSocket(from, e.Target, false)
	if err != nil {
		return Result{Outcome: NotSent, Err: err}
	}
	defer socket.Close()
	if e.TTL != 0 {
		if err := socket.SetTTL(e.TTL); err != nil {
			return Result{Outcome: NotSent, Err: err}
		}
	}
	sending, stop := context.WithCancel(ctx)
	defer stop()
	result := Result{Outcome: Silent, Err: errNoAnswer}
	options := ping.Options{
		Target: e.Target, Count: e.Count, Size: e.Size, Interval: e.Interval, Wait: e.Timeout, Adaptive: true,
	}
	err = socket.Run(sending, options, func(r ping.Result) error {
		result.Sent++
		switch {
		case e.TTL != 0 && (r.OK() || r.Problem == ping.TTLExceeded):
			result.RTTs = append(result.RTTs, r.RTT)
			stop()
		case r.OK():
			result.RTTs = append(result.RTTs, r.RTT)
		case r.Problem != ping.NoAnswer && result.Outcome == Silent:
			result.Outcome, result.Err = Unreachable, echoError(r)
		}
		return nil
	})
	switch {
	case err != nil:
		result.Outcome, result.Err = NotSent, err
	case ctx.Err() != nil:
		result.Outcome, result.Err = NotSent, context.Cause(ctx)
	case len(result.RTTs) > 0:
		result.Outcome, result.Err = Answered, nil
	}
	return result
}

// echoError returns the error that a router or the kernel has reported for a request.
func echoError(r ping.Result) error {
	if r.From.IsValid() {
		return fmt.Errorf("%s says: %s", r.From, r.Problem)
	}
	return errors.New(r.Problem)
}

// PathMTU finds the largest echo request, up to Expected bytes, that is answered without fragmentation. It is Answered
// if any size passes.
type PathMTU ping.MTUOptions

func (m PathMTU) send(ctx context.Context, from netip.Addr) Result {
	socket, err := openEchoSocket(from, m.Target, true)
	if err != nil {
		return Result{Outcome: NotSent, Err: err}
	}
	defer socket.Close()
	mtu, err := socket.PathMTU(ctx, ping.MTUOptions(m))
	switch {
	case err != nil:
		return Result{Outcome: NotSent, Err: err}
	case ctx.Err() != nil:
		return Result{Outcome: NotSent, Err: context.Cause(ctx)}
	case mtu == 0:
		return Result{Outcome: Silent, Err: errNoAnswer}
	}
	return Result{Outcome: Answered, MTU: mtu}
}

// EchoSocket opens a socket for a caller that shows each reply as it arrives. The caller must close the socket.
func (s Source) EchoSocket(target netip.Addr) (socket *ping.Socket, err error) {
	err = s.enter(func() error {
		socket, err = openEchoSocket(s.Address, target, false)
		return err
	})
	return socket, err
}

func openEchoSocket(from, target netip.Addr, dontFragment bool) (*ping.Socket, error) {
	socket, err := ping.OpenFor(target, dontFragment)
	if err != nil || !from.IsValid() {
		return socket, err
	}
	if err := socket.Bind(from); err != nil {
		return nil, errors.Join(fmt.Errorf("send from %s: %w", from, err), socket.Close())
	}
	return socket, nil
}
