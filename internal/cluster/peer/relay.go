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

// A node that cannot be dialled is reached through a server. The caller opens a connection for
// Relay and names the target; the server joins it to a connection of its own to the target. Inside,
// caller and target do their usual handshake: the server can neither read nor forge a request, and
// the target judges the caller by the caller's certificate.

var (
	errNotConnected = errors.New("the node is behind a NAT and has no connection to this server")
	errNoRelay      = errors.New("only servers relay")
)

// stream is a connection that carries another one.
type stream struct{ *conn }

// Close does not wait: the inner connection has said good-bye, if it wanted to.
func (s stream) Close() error {
	s.kill()
	return nil
}

// dialThrough connects to a target through a server. Its errors never wrap a refusal by the
// server, which says nothing about the target.
func (p *Port) dialThrough(ctx context.Context, server ipam.NodeID, t target, connected func()) (net.Conn, error) {
	outer, err := p.openRelay(ctx, server, t.node)
	if err != nil {
		return nil, fmt.Errorf("dial through server %s: %s", server.Short(), err.Error())
	}
	connected()
	c, err := p.handshake(ctx, stream{outer}, t)
	if err != nil {
		return nil, fmt.Errorf("dial through server %s: %w", server.Short(), err)
	}
	return c, nil
}

// openRelay returns a connection to server that leads on to node.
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

// relay serves an inbound connection for Relay until it ends.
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
		_, _ = c.Write(greeting{verdict: codeOther, reason: err.Error()}.encode()) // the close says the same
		return
	}
	defer onward.kill()
	if _, err := c.Write(greeting{}.encode()); err != nil {
		return
	}
	var copying sync.WaitGroup
	for _, ends := range [][2]*conn{{c, onward}, {onward, c}} {
		copying.Go(func() {
			_, _ = io.Copy(ends[0], ends[1]) // either end learns of a failure by the close
			c.kill()
			onward.kill()
		})
	}
	copying.Wait()
}

// streamTo returns a connection to a member on which that member awaits a handshake. The member
// has shown its certificate, so a relay leads to no other host or port.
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
