package server

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

const (
	// maxRelayed is the maximum size of a reply from Docker's DNS server. maxAwaited is the maximum number of outstanding
	// queries per container.
	maxRelayed, maxAwaited = 16 << 10, 1024
	// pendingTimeout is how long the relay waits for Docker's reply. It is long enough for Docker to try three upstream servers.
	pendingTimeout = 15 * time.Second
	headerSize     = 12
)

// relay handles the DNS queries of one Docker container.
type relay struct {
	server  *Server
	socket  *net.UDPConn
	raw     syscall.RawConn // gives access to the socket's descriptor
	config  atomic.Pointer[control.Relay]
	tcp     atomic.Pointer[relayTCP] // nil while TCP queries go directly to Docker
	missing time.Time                // when the container was first missing from the zone; used only by relays.run
	reading sync.WaitGroup           // counts the goroutine that reads the socket

	mu        sync.Mutex // guards the fields below
	pending   map[uint16]pendingQuery
	pinChecks map[control.Pin]pinCheck // the pins whose containers have stopped
}

// pendingQuery is a query that was forwarded to Docker's DNS server under a new ID, and awaits a reply.
type pendingQuery struct {
	raw   []byte         // the client's query, or the relay's own query if no client waits
	from  netip.AddrPort // the client that waits for the result, or zero
	asked time.Time
	// onAnswer is set for the relay's own queries. It gets Docker's answer in place of a client.
	onAnswer func(reply []byte)
}

// startReading handles the given queries, and then serves the socket in the background until the socket is closed or paused.
func (r *relay) startReading(ctx context.Context, first ...clientQuery) {
	ctx = context.WithoutCancel(ctx)
	r.reading.Go(func() {
		for _, q := range first {
			r.takeQuery(ctx, q.Message, q.From)
		}
		r.serve(ctx)
	})
}

// serve reads the container's queries and Docker's answers until the socket is closed.
func (r *relay) serve(ctx context.Context) {
	for buffer := make([]byte, maxRelayed); ; {
		n, from, err := r.socket.ReadFromUDPAddrPort(buffer)
		from = netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
		switch {
		case errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded):
			return
		case err != nil || n < headerSize:
		case from == dnsrelay.Resolver:
			r.takeAnswer(buffer[:n])
		default:
			r.takeQuery(ctx, buffer[:n], from)
		}
	}
}

func (r *relay) takeQuery(ctx context.Context, raw []byte, from netip.AddrPort) {
	config := r.config.Load()
	q := &query{raw: raw, client: config.Client, network: "udp"}
	if final, ok := q.read(); !ok || final != nil {
		r.askDocker(raw, from)
		return
	}
	r.server.awaitClient(ctx, q)
	if r.server.needsName(q) && r.server.limits.take(&r.server.limits.pending, q.client) {
		q.raw = slices.Clone(raw)
		go func() { // The container's other queries must not wait.
			defer r.server.limits.give(&r.server.limits.pending, q.client)
			r.server.resolveAwaiting(ctx, q)
			r.answer(ctx, q, r.config.Load(), from)
		}()
		return
	}
	r.answer(ctx, q, config, from)
}

// answer replies to a query from the zone, or passes the query to Docker. It does not block.
func (r *relay) answer(ctx context.Context, q *query, config *control.Relay, from netip.AddrPort) {
	switch a, ours := r.server.answerInDocker(q.msg.Question[0], config); {
	case !ours:
		r.askDocker(q.raw, from)
	case a.Follow == "":
		r.completeAndReply(q, a, from)
	case r.server.limits.take(&r.server.limits.pending, q.client): // The answer is a CNAME with an external target.
		q.raw, q.local = slices.Clone(q.raw), true
		go func() {
			defer r.server.limits.give(&r.server.limits.pending, q.client)
			r.send(r.server.forward(ctx, q), dnsrelay.Resolver.Addr(), from)
		}()
	default:
		r.send(q.failed(), dnsrelay.Resolver.Addr(), from)
	}
}

// completeAndReply is like reply, but first asks Docker for a neighbour's IPv6 address if the answer lacks it.
func (r *relay) completeAndReply(q *query, a zone.Answer, to netip.AddrPort) {
	question := q.msg.Question[0]
	raw := r.server.neighbourQuery(question, a, r.config.Load())
	if raw == nil {
		r.reply(q, a, to)
		return
	}
	complete := func(reply []byte) { r.reply(q, withNeighbourAddrs(a, question, reply), to) }
	r.sendQuery(raw, pendingQuery{raw: slices.Clone(q.raw), from: to, onAnswer: complete})
}

// reply sends an answer from the zone to the container.
//
// If this relay does not serve TCP, reply clears the TC (truncated) bit. The client would otherwise retry over TCP and
// reach Docker's DNS server, which does not know the cluster's names.
func (r *relay) reply(q *query, a zone.Answer, to netip.AddrPort) {
	r.server.served.Add(1)
	message := q.pack(q.reply(a))
	if len(message) >= headerSize {
		const truncated = 0x02
		if r.tcp.Load() == nil {
			message[2] &^= truncated
		}
		r.send(message, dnsrelay.Resolver.Addr(), to)
	}
}

// askDocker forwards a client's query to Docker's DNS server.
func (r *relay) askDocker(raw []byte, from netip.AddrPort) {
	r.sendQuery(raw, pendingQuery{raw: slices.Clone(raw), from: from})
}

// sendQuery sends a query to Docker's DNS server, and records it as p. It gives the query a new random ID, because
// replies are matched by ID, and two programs in the container may have picked the same one.
//
// Docker's server gets a new port when the daemon restarts, but an existing conntrack entry keeps sending queries to
// the old port. To avoid such entries, sendQuery sends from a different loopback address every second.
func (r *relay) sendQuery(raw []byte, p pendingQuery) {
	p.asked = time.Now()
	r.mu.Lock()
	id := uint16(rand.Uint32())
	for r.pending[id].raw != nil {
		id = uint16(rand.Uint32())
	}
	if len(r.pending) >= maxAwaited {
		r.forgetOldest()
	}
	r.pending[id] = p
	r.mu.Unlock()
	binary.BigEndian.PutUint16(raw, id)
	r.send(raw, netip.AddrFrom4([4]byte{127, 0, 11, byte(p.asked.Unix())}), dnsrelay.Resolver)
}

// forgetOldest drops the oldest pending query to make room for a new query. The oldest query is probably waiting for a dead
// resolver anyway. The caller holds mu.
func (r *relay) forgetOldest() {
	var oldest uint16
	var asked time.Time
	for id, p := range r.pending {
		if asked.IsZero() || p.asked.Before(asked) {
			oldest, asked = id, p.asked
		}
	}
	delete(r.pending, oldest)
}

// takeAnswer passes Docker's answer to the client. If Docker could not resolve the name, takeAnswer first tries the
// cluster's search domain, which the container's resolv.conf lacks.
func (r *relay) takeAnswer(raw []byte) {
	id := binary.BigEndian.Uint16(raw)
	r.mu.Lock()
	p, ok := r.pending[id]
	delete(r.pending, id)
	r.mu.Unlock()
	if !ok {
		return
	}
	if p.onAnswer != nil {
		p.onAnswer(raw)
		return
	}
	config := r.config.Load()
	raw = withoutAddrs(raw, r.server.strayAddrs(config))
	raw = r.server.keepOverride(raw, config.Client)
	if isUnresolved(raw) {
		q := &query{raw: p.raw, client: config.Client, network: "udp"}
		if final, ok := q.read(); ok && final == nil {
			if a, found := r.server.answerBySearch(q.msg.Question[0], config); found {
				r.reply(q, a, p.from)
				return
			}
		}
	}
	copy(raw, p.raw[:2])
	r.send(raw, dnsrelay.Resolver.Addr(), p.from)
}

// isUnresolved reports whether a resolver would try its next search domain after this reply.
func isUnresolved(reply []byte) bool {
	return rcodeOf(reply) == dns.RcodeNameError || rcodeOf(reply) == dns.RcodeServerFailure
}

// send sends a datagram from one of the loopback addresses. Errors are ignored, because the client retries.
func (r *relay) send(message []byte, from netip.Addr, to netip.AddrPort) {
	_, _, _ = r.socket.WriteMsgUDPAddrPort(message, unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from.As4()}), to)
}

// heartbeat renews the redirection of the container's DNS queries to this relay.
func (r *relay) heartbeat() { dnsrelay.SendHeartbeat(r.raw, r.tcp.Load() != nil) }

// expire forgets the queries that Docker has not answered.
func (r *relay) expire(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.pending, func(_ uint16, p pendingQuery) bool { return now.Sub(p.asked) > pendingTimeout })
}

// awaitsDocker reports whether Docker has yet to answer a query.
func (r *relay) awaitsDocker() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.pending) > 0
}
