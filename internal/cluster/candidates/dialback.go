package candidates

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"
)

// A machine cannot tell by itself whether other nodes can reach it, or at which address. A server therefore dials the
// machine back during the join, and later whenever the machine asks.

const (
	// NonceSize is the length in bytes of the nonce that a joining machine sends on each incoming connection.
	NonceSize = 16
	// ProbeTimeout is how long a dial-back waits for a TCP connection. Each join from behind a
	// NAT takes that long.
	ProbeTimeout = 1200 * time.Millisecond
	// publicProbeTimeout replaces ProbeTimeout for a joining server that shows no sign of a NAT.
	publicProbeTimeout = 4 * time.Second
	// nonceTimeout bounds reading or writing the nonce on an open connection.
	nonceTimeout = 3 * time.Second
)

var errWrongNonce = errors.New("another machine answers")

// ServeNonce writes a random nonce to each connection of l, until stop is called. It leaves l
// open. The nonce is nil if l is not a TCP listener.
func ServeNonce(l net.Listener) (nonce []byte, stop func()) {
	t, ok := l.(*net.TCPListener)
	if !ok {
		return nil, func() {}
	}
	nonce = make([]byte, NonceSize)
	_, _ = rand.Read(nonce) // never fails
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			c, err := t.Accept()
			if err != nil {
				return // stop has set a deadline in the past
			}
			_ = c.SetDeadline(time.Now().Add(nonceTimeout))
			_, _ = c.Write(nonce)
			_ = c.Close()
		}
	})
	return nonce, func() {
		_ = t.SetDeadline(time.Unix(1, 0))
		serving.Wait()
		_ = t.SetDeadline(time.Time{})
	}
}

// FindJoiner returns the address at which a joining machine can be dialled, or "" if the machine is unreachable. The
// machine identifies itself by replying with the given nonce.
//
// FindJoiner tries both the address that the machine claims and the source IP of its join request. A member of an
// earlier release passes on only the /64 prefix of an IPv6 source. That is enough to detect a NAT, but not to reach the
// machine.
//
// A machine that is wrongly found unreachable cannot join Raft. The timeout is therefore longer if the machine joins as
// a server and shows no sign of a NAT.
func FindJoiner(ctx context.Context, address string, from netip.Addr, nonce []byte, server bool) string {
	timeout := ProbeTimeout
	if own, err := netip.ParseAddrPort(address); err == nil && server && sameHost(own.Addr(), from) {
		timeout = publicProbeTimeout
	}
	return DialBack(ctx, address, from, func(ctx context.Context, at string) error {
		c, err := Connect(ctx, at, timeout)
		if err != nil {
			return err
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(nonceTimeout))
		defer context.AfterFunc(ctx, func() { _ = c.Close() })()
		got := make([]byte, NonceSize)
		if _, err := io.ReadFull(c, got); err != nil {
			return err
		}
		if subtle.ConstantTimeCompare(got, nonce) != 1 {
			return errWrongNonce
		}
		return nil
	})
}

func sameHost(own, from netip.Addr) bool {
	return own == from.Unmap() || own.Is6() && netip.PrefixFrom(from, 64).Contains(own)
}

// DialBack concurrently probes a node at its claimed address and at the source address of its connection. It returns
// the address at which probe succeeds, preferring the claimed address, or "" if both fail.
func DialBack(ctx context.Context, address string, from netip.Addr, probe func(ctx context.Context, at string) error) string {
	places := []string{address}
	if own, err := netip.ParseAddrPort(address); err == nil && from.IsValid() && from.Unmap() != own.Addr() {
		places = append(places, netip.AddrPortFrom(from.Unmap(), own.Port()).String())
	}
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make([]chan error, len(places))
	for i, at := range places {
		results[i] = make(chan error, 1)
		probing.Go(func() { results[i] <- probe(ctx, at) })
	}
	for i, at := range places {
		if <-results[i] == nil {
			return at
		}
	}
	return ""
}
