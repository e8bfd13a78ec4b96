package nlx

import (
	"context"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// subscriptionBuffer holds about 8,000 link notifications while the reader is busy.
const subscriptionBuffer = 16 << 20

// Subscription receives the rtnetlink notifications of several groups in order, on one socket. The netlink library's
// subscriptions need a socket per group, stop after a buffer overrun, and do not support netconf, rule or tc
// notifications.
type Subscription struct {
	ns     netns.NsHandle
	groups []uint
	socket *nl.NetlinkSocket
}

// Subscribe joins rtnetlink multicast groups, such as unix.RTNLGRP_LINK, in ns. Group numbers must not exceed 32, and
// ns must stay open until Close. Run reports every change made after Subscribe returns.
func Subscribe(ns netns.NsHandle, groups ...uint) (*Subscription, error) {
	s := &Subscription{ns: ns, groups: groups}
	if err := s.open(); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Subscription) open() error {
	err := in(s.ns, func() error {
		socket, err := nl.Subscribe(unix.NETLINK_ROUTE, s.groups...)
		if err == nil {
			s.socket = socket
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("subscribe to netlink notifications: %w", err)
	}
	// Try to force a buffer size above rmem_max, which requires CAP_NET_ADMIN in the initial user namespace. If that
	// fails, settle for what rmem_max allows. A smaller buffer overflows sooner, but Run recovers from overflows.
	if s.socket.SetReceiveBufferSize(subscriptionBuffer, true) != nil {
		_ = s.socket.SetReceiveBufferSize(subscriptionBuffer, false)
	}
	return nil
}

// Close releases the socket. Run must not be running.
func (s *Subscription) Close() { s.socket.Close() }

// Run calls handle with the type and payload of each notification until ctx ends, and then
// returns ctx's error. When notifications were lost it subscribes again and calls resync,
// which must cause a full listing.
func (s *Subscription) Run(ctx context.Context, handle func(typ uint16, payload []byte), resync func()) error {
	for {
		err := s.receive(ctx, handle)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !errors.Is(err, unix.ENOBUFS) {
			return fmt.Errorf("receive netlink notifications: %w", err)
		}
		// Replace the socket, because after an overrun it silently drops new notifications until its queue is empty.
		s.Close()
		if err := s.open(); err != nil {
			return err
		}
		resync()
	}
}

func (s *Subscription) receive(ctx context.Context, handle func(typ uint16, payload []byte)) error {
	defer context.AfterFunc(ctx, s.socket.Close)()
	for {
		messages, from, err := s.socket.Receive()
		if err != nil {
			return err
		}
		if from.Pid != nl.PidKernel {
			continue
		}
		for _, m := range messages {
			handle(m.Header.Type, m.Data)
		}
	}
}
