package peer

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// A node behind a NAT cannot be dialled, so it dials its peers in advance and leaves a few connections idle. This is
// called offering a connection (see Offer). A peer that wants to reach the node takes an offered connection instead of
// dialling. The node then opens a replacement.
//
// API requests are sent directly over an offered connection, which can carry any number of them. Raft traffic and
// relayed traffic begin with a second TLS handshake inside the connection.

const (
	// spares is the number of idle connections that a node behind a NAT keeps to each other node.
	spares = 2
	// offerPause is how long a node behind a NAT waits before it redials a failed spare connection.
	offerPause = time.Second
	// refillTimeout is how long a dial waits when a node's pool of spare connections has just run empty. The wait is
	// short because the node opens a replacement as soon as a spare is used.
	refillTimeout = 2 * time.Second
	refillPoll    = 10 * time.Millisecond
	// tlsHandshake is the first byte of a TLS connection; HTTP/2 begins with a letter.
	tlsHandshake = 0x16
)

// back is a pool of idle connections for calling back nodes behind NATs. Those nodes open the connections themselves,
// because they cannot be dialled.
type back struct {
	mu    sync.Mutex // guards what follows
	conns map[ipam.NodeID][]*conn
	due   map[ipam.NodeID]time.Time // when the wait for a node's next connection began
	// waiting holds the node of each dial that ends when that node offers a connection, by the dial's cancel function.
	waiting map[*context.CancelCauseFunc]ipam.NodeID
}

// expect records that a node is about to offer a connection. For the next refillTimeout, await waits for that
// connection instead of giving up on an empty pool.
func (b *back) expect(id ipam.NodeID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.init()
	b.due[id] = time.Now()
}

// init makes the zero value usable. The caller holds b.mu.
func (b *back) init() {
	if b.conns == nil {
		b.conns, b.due = map[ipam.NodeID][]*conn{}, map[ipam.NodeID]time.Time{}
		b.waiting = map[*context.CancelCauseFunc]ipam.NodeID{}
	}
}

// put adds an idle connection to the pool. The pool holds at most 2*spares connections per node. The oldest are closed
// to make room, because they may date from before the node changed its address.
func (b *back) put(c *conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.init()
	list := append(b.conns[c.peer.Node], c)
	for len(list) > 2*spares {
		go list[0].kill()
		list = list[1:]
	}
	b.conns[c.peer.Node] = list
	for cancel, id := range b.waiting {
		if id == c.peer.Node {
			(*cancel)(errOffered)
		}
	}
}

// cancelOnOffer returns a context that ends with the cause errOffered when the node offers a connection. The caller
// must call stop.
func (b *back) cancelOnOffer(ctx context.Context, id ipam.NodeID) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.init()
	b.waiting[&cancel] = id
	return ctx, func() {
		cancel(nil)
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.waiting, &cancel)
	}
}

// take removes and returns the newest of the node's open connections that is wanted, or nil if there is none.
func (b *back) take(id ipam.NodeID, wanted func(*conn) bool) *conn {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := len(b.conns[id]) - 1; i >= 0; i-- {
		c := b.conns[id][i]
		if !wanted(c) {
			continue
		}
		b.conns[id] = slices.Delete(b.conns[id], i, i+1)
		if !c.killed.Load() && c.open() {
			b.due[id] = time.Now()
			return c
		}
		go c.kill()
	}
	if len(b.conns[id]) == 0 {
		delete(b.conns, id)
	}
	return nil
}

// offers reports whether a node has an unused connection here, or is about to offer one.
func (b *back) offers(id ipam.NodeID) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.conns[id]) > 0 || time.Since(b.due[id]) < refillTimeout
}

// await is like take, but waits if the node is about to offer a connection. It returns nil if no connection arrives.
func (b *back) await(ctx context.Context, id ipam.NodeID) *conn {
	for b.offers(id) {
		if c := b.take(id, func(*conn) bool { return true }); c != nil {
			return c
		}
		if !chans.Sleep(ctx, refillPoll) {
			return nil
		}
	}
	return nil
}

// Offer keeps idle connections open to another node, so that the other node can send requests to this node. It runs
// until ctx ends or the port closes.
//
// If a server reboots or changes its address, the idle connections break silently. The stream that carries the server's
// state updates (the Follow protocol) notices the failure sooner. Whenever that stream reconnects, Offer opens extra,
// short-lived connections, so that the server can reach this node until the broken ones are replaced. The older
// connections stay open, because they may still work and be about to carry a request.
func (p *Port) Offer(ctx context.Context, id ipam.NodeID, address func() string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer p.cancelWhenDone(cancel)()
	var turns sync.WaitGroup
	for range spares {
		turns.Go(func() {
			for ctx.Err() == nil {
				if err := p.offer(ctx, id, address(), &turns); err != nil && ctx.Err() == nil {
					p.cfg.Logger.Debug("a node cannot ask this one", "node", id, "err", err)
					chans.Sleep(ctx, offerPause)
				}
			}
		})
	}
	for reconnected := p.reconnectedTo(id); chans.Wait(ctx, reconnected); {
		for range spares {
			turns.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, p.cfg.HandshakeTimeout+staleTimeout+2*offerPause)
				defer cancel()
				_ = p.offer(ctx, id, address(), &turns) // The permanent goroutines above log failures and retry.
			})
		}
	}
	turns.Wait()
}

// reconnectedTo returns the channel that is signalled when this node opens a new follower stream to a server.
func (p *Port) reconnectedTo(id ipam.NodeID) chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reconnected == nil {
		p.reconnected = map[ipam.NodeID]chan struct{}{}
	}
	if p.reconnected[id] == nil {
		p.reconnected[id] = make(chan struct{}, 1)
	}
	return p.reconnected[id]
}

// renewOffers arranges fresh spare connections when a follower behind a NAT reconnects to its server, because the old
// spares may be broken. Both ends call it for every new connection, but it acts only on the Follow protocol:
//   - The follower wakes Port.Offer, which opens the new spares.
//   - The server notes that spares are on their way, so that dials to the follower wait for them.
func (p *Port) renewOffers(fresh *conn) {
	switch id := fresh.peer.Node; {
	case fresh.peer.Protocol != Follow:
	case !fresh.peer.Inbound:
		chans.Notify(p.reconnectedTo(id))
	case p.cfg.Route(id).Hidden:
		p.back.expect(id)
	}
}

// offer opens one idle connection, and blocks until the other node uses it or the connection ends. It waits for the
// first byte before passing the connection to the API server, which would close an idle connection.
func (p *Port) offer(ctx context.Context, id ipam.NodeID, address string, handshakes *sync.WaitGroup) error {
	made, err := p.dial(ctx, address, Back, id)
	if err != nil {
		return err
	}
	c := made.(*conn)
	stop := context.AfterFunc(ctx, c.kill)
	defer stop()
	first := make([]byte, 1)
	if _, err := c.Conn.Read(first); err != nil {
		c.kill()
		return err
	}
	if c.head = first; !stop() {
		return net.ErrClosed
	}
	if first[0] == tlsHandshake {
		handshakes.Go(func() { p.serve(stream{c}) })
	} else if !p.apiQueue.put(c, p.cfg.HandshakeTimeout) {
		c.kill()
		return net.ErrClosed
	}
	return nil
}

// dialBack connects to a node behind a NAT. It uses one of the idle connections that the node opened in advance.
func (p *Port) dialBack(ctx context.Context, t target, connected func()) (net.Conn, error) {
	c := p.back.await(ctx, t.node)
	if c == nil {
		return nil, errNotConnected
	}
	if t.proto == API {
		return c, nil
	}
	connected()
	inner, err := p.handshake(ctx, stream{c}, t)
	if err != nil {
		return nil, fmt.Errorf("dial %s over its own connection: %w", t.node.Short(), err)
	}
	return inner, nil
}
