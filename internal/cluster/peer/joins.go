package peer

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"time"

	"stellar.io/stellar/ipam"
)

// What a machine without a certificate may take: a join has some kilobytes, and one
// connection carries one at a time, so that MaxJoins bounds those that are under way.
const (
	// maxJoinBody is the most that a joining machine may send in one request.
	maxJoinBody   = 64 << 10
	maxJoinHeader = 8 << 10
	joinStreams   = 1
)

// asker is who asks to join: an address, and the member that passes it on, if one does.
type asker struct {
	through ipam.NodeID
	from    netip.Addr
}

// EnterJoin counts a request to join and refuses it with ErrTooMany when its address has
// had JoinBurst wrong ones, and one more for each JoinEvery since. It is to be called before
// anything of a request is read. forgive takes the count back: to be called for a request
// that was not wrong. from counts when a member has passed the request on: the address that
// it names.
func (p *Port) EnterJoin(ctx context.Context, from netip.Addr) (forgive func(), err error) {
	who := asker{from: limited(from)}
	if c, ok := ctx.Value(callerKey{}).(*conn); ok && c.peer.Protocol == Join {
		who.from = c.from
	} else if ok {
		who.through = c.peer.Node
	}
	if !p.asked.allow(who, time.Now()) {
		return nil, ErrTooMany
	}
	return func() { p.asked.refund(who, time.Now()) }, nil
}

// JoinerOf returns the source address of a request to join, without an IPv6 zone. It returns the zero value for a
// request that did not come from a joining machine itself.
func JoinerOf(ctx context.Context) netip.Addr {
	if c, ok := ctx.Value(callerKey{}).(*conn); ok && c.peer.Protocol == Join {
		return remoteAddr(c.raw).Addr().WithZone("")
	}
	return netip.Addr{}
}

// JoinedAt returns the address of this host that a request to join has arrived at. Like JoinerOf, it returns the zero value
// for a request that did not come from a joining machine itself.
func JoinedAt(ctx context.Context) netip.Addr {
	c, ok := ctx.Value(callerKey{}).(*conn)
	if !ok || c.peer.Protocol != Join {
		return netip.Addr{}
	}
	local, _ := c.raw.LocalAddr().(*net.TCPAddr) // A nil address has the zero AddrPort.
	return local.AddrPort().Addr().Unmap()
}

// refusalPause is how long a joining machine that connects too often waits for its refusal.
// It keeps one of its address's places among the handshakes until then, so that a flood is
// turned away there, where it costs least.
const refusalPause = time.Second

// holdUp waits for that time, or until the connection is closed for a newer one.
func holdUp(raw net.Conn) {
	if raw.SetReadDeadline(time.Now().Add(refusalPause)) == nil {
		_, _ = raw.Read(make([]byte, 1)) // the other side says nothing before it is answered
	}
}

// joinServer is httpServer for strangers.
func (p *Port) joinServer() *http.Server {
	s := p.httpServer(p.serveJoin)
	s.MaxHeaderBytes, s.HTTP2.MaxConcurrentStreams = maxJoinHeader, joinStreams
	s.HTTP2.MaxReceiveBufferPerConnection, s.HTTP2.MaxReceiveBufferPerStream = maxJoinBody, maxJoinBody
	return s
}

// roomForJoin says whether one more connection from the address may come in, and which is
// to go for it: when all places are taken, the oldest of the address that has most.
func (r *registry) roomForJoin(from netip.Addr) (victim *conn, err error) {
	all, count := 0, map[netip.Addr]int{}
	for c := range r.conns {
		if c.peer.Protocol == Join && c.peer.Inbound {
			all++
			count[c.from]++
		}
	}
	if count[from] >= r.maxJoinsPerIP {
		return nil, ErrTooMany
	}
	if all < r.maxJoins {
		return nil, nil
	}
	for c := range r.conns {
		if c.peer.Protocol != Join || !c.peer.Inbound || count[c.from] <= count[from] {
			continue
		}
		if victim == nil || count[c.from] > count[victim.from] || count[c.from] == count[victim.from] && c.since.Before(victim.since) {
			victim = c
		}
	}
	if victim == nil {
		return nil, ErrTooMany
	}
	return victim, nil
}
