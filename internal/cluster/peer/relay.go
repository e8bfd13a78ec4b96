package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// A node that cannot be dialled is reached through a server. The caller opens a Relay connection and names the target,
// and the server splices it to its own connection to the target. Caller and target then perform their usual TLS
// handshake end to end, so the server can neither read nor forge requests, and the target sees the caller's
// certificate.

var (
	errNotConnected = errors.New("the node is behind a NAT and has no connection to this control node")
	errNoRelay      = errors.New("only control nodes relay")
)

// stream is a connection that tunnels another TLS connection.
type stream struct{ *conn }

// Close closes the outer connection immediately, because the inner connection handles the graceful shutdown.
func (s stream) Close() error {
	s.kill()
	return nil
}

// dialThrough connects to a target through a server. It does not wrap the server's errors, so that a refusal by the
// server is not mistaken for a refusal by the target.
func (p *Port) dialThrough(ctx context.Context, server ipam.NodeID, t target, connected func()) (net.Conn, error) {
	outer, err := p.openRelay(ctx, server, t.node)
	if err != nil {
		return nil, fmt.Errorf("dial through control node %s: %s", server.Short(), err.Error())
	}
	connected()
	c, err := p.handshake(ctx, stream{outer}, t)
	if err != nil {
		return nil, fmt.Errorf("dial through control node %s: %w", server.Short(), err)
	}
	return c, nil
}

// openRelay dials the given server and asks it to relay the connection to the given node. It returns once the server
// has reached that node.
func (p *Port) openRelay(ctx context.Context, server, node ipam.NodeID) (*conn, error) {
	made, err := p.race(ctx, p.direct(target{node: server, proto: Relay, onward: node}, "", p.cfg.Route(server).Listed))
	if err != nil {
		return nil, err
	}
	c := made.(*conn)
	stop := context.AfterFunc(ctx, c.kill)
	verdict, err := readGreeting(c)
	switch {
	case !stop():
		err = ctx.Err()
	case err == nil && verdict.verdict != codeAccepted:
		err = errors.New(verdict.reason)
	}
	if err != nil {
		c.kill()
		return nil, err
	}
	return c, nil
}

// relay handles an incoming connection that uses the Relay protocol. If the client asks for another node, relay
// connects to that node and copies data both ways until either side closes. Otherwise this node is the destination, and
// serves the tunnelled connection itself.
func (p *Port) relay(c *conn) {
	if c.onward == "" { // this node is the target
		p.serve(stream{c})
		return
	}
	defer c.kill()
	ctx, cancel := context.WithTimeout(context.Background(), p.cfg.HandshakeTimeout)
	defer cancel()
	defer p.cancelWhenDone(func() { cancel(); c.kill() })()
	onward, err := p.streamTo(ctx, c.onward)
	if err != nil {
		// If this write fails, the caller still sees the connection close.
		_, _ = c.Write(greeting{verdict: codeOther, reason: err.Error()}.encode())
		return
	}
	defer onward.kill()
	if _, err := c.Write(greeting{}.encode()); err != nil {
		return
	}
	var copying sync.WaitGroup
	for _, ends := range [][2]*conn{{c, onward}, {onward, c}} {
		copying.Go(func() {
			_, _ = io.Copy(ends[0], ends[1]) // After an error, both ends see their connection close.
			c.kill()
			onward.kill()
		})
	}
	copying.Wait()
}

// streamTo opens the second leg of a relayed connection, from this server to the destination node. The client then
// performs its own TLS handshake through both legs.
//
// The destination must present its member certificate first, so that clients cannot use the relay to reach arbitrary
// hosts or ports.
func (p *Port) streamTo(ctx context.Context, id ipam.NodeID) (*conn, error) {
	if own, _ := p.cfg.TLS.Identity(); own.Role != pki.RoleServer || own.Node == id {
		return nil, errNoRelay
	}
	if c := p.back.await(ctx, id); c != nil {
		c.relaying.Store(true)
		return c, nil
	}
	route := p.cfg.Route(id)
	if route.Hidden {
		return nil, errNotConnected
	}
	c, err := p.race(ctx, p.direct(target{node: id, proto: Relay}, "", route.Listed))
	if err != nil {
		return nil, err
	}
	return c.(*conn), nil
}
