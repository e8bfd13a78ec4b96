package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/cluster/pki"
)

// serverTLS asks for a certificate and takes any or none: judge decides, so that
// it can give the reason. Without tickets each connection shows its certificate.
func (p *Port) serverTLS() *tls.Config {
	getCertificate := p.cfg.TLS.GetCertificate
	if p.cfg.Certificate != nil {
		getCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return p.cfg.Certificate, nil }
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{string(Raft), string(Follow), string(API), string(Join), string(Back), string(Relay)},
		ClientAuth:             tls.RequestClientCert,
		GetCertificate:         getCertificate,
		SessionTicketsDisabled: true,
	}
}

// serve takes one inbound connection from its first byte to whoever serves its
// protocol.
func (p *Port) serve(raw net.Conn) {
	done := p.pending.add(raw)
	c, err := p.welcome(raw)
	done()
	if err != nil {
		raw.Close()
		p.logRefusal(raw, err)
		return
	}
	if !p.deliver(c) {
		c.kill()
	}
}

// welcome does the handshake and the greetings.
func (p *Port) welcome(raw net.Conn) (*conn, error) {
	began := time.Now()
	if err := raw.SetDeadline(began.Add(p.cfg.HandshakeTimeout)); err != nil {
		return nil, err
	}
	turn := &turn{Conn: raw, turns: p.turns}
	defer turn.end()
	t := tls.Server(turn, p.serverTLS())
	if err := t.HandshakeContext(context.Background()); err != nil {
		return nil, fmt.Errorf("handshake: %w", err)
	}
	hello, err := readGreeting(t)
	if err != nil {
		return nil, fmt.Errorf("greeting: %w", err)
	}
	said := parseAddresses(hello.reason)
	peer := Peer{Protocol: Protocol(t.ConnectionState().NegotiatedProtocol), Generation: hello.generation, Start: said.start, Inbound: true}
	c, err := p.judge(t, raw, &peer)
	if errors.Is(err, ErrTooMany) {
		turn.end()
		holdUp(raw)
	}
	answer := greeting{verdict: codeOf(err), generation: p.cfg.Generation()}
	if err != nil {
		answer.reason = err.Error()
	} else if peer.Protocol != Join {
		own := p.ownAddresses(raw)
		own.copyProof = p.proveCopy(said.laterCopy)
		c.onward, answer.reason = said.target, own.encode()
		p.learn(c, said, began)
		p.probeStale(c)
		p.renewOffers(c)
	}
	_, writeErr := t.Write(answer.encode())
	if err != nil {
		t.Close() // with a good-bye, so that the answer arrives
		return nil, &refusal{peer: peer, err: err}
	}
	if err := errors.Join(writeErr, c.judged(), raw.SetDeadline(time.Time{})); err != nil {
		c.kill()
		return nil, err
	}
	return c, nil
}

// judge says whether the connection may go on, enters it into the registry, and
// fills in who the peer is as far as that is proven.
func (p *Port) judge(t *tls.Conn, raw net.Conn, peer *Peer) (*conn, error) {
	// A relayed connection is a member's, and is not relayed again.
	if _, relayed := raw.(stream); relayed && peer.Protocol != API && peer.Protocol != Raft && peer.Protocol != Follow {
		return nil, fmt.Errorf("%s through a relay: %w", peer.Protocol, ErrNotServed)
	}
	if err := p.identify(t.ConnectionState(), remoteIP(raw), peer); err != nil {
		return nil, err
	}
	c := newConn(t, raw, *peer, p.registry)
	c.judging.Store(true)
	p.limitLife(c)
	victim, err := p.registry.add(c)
	if victim != nil {
		victim.kill()
	}
	// Entered first, asked second: see DropNode.
	if err == nil && peer.Protocol != Join {
		err = p.cfg.Admit(*peer)
	}
	if err != nil {
		c.forget()
		return nil, err
	}
	return c, nil
}

// identify checks the certificate, if the protocol needs one, and that somebody
// serves the protocol.
func (p *Port) identify(cs tls.ConnectionState, from netip.Addr, peer *Peer) (err error) {
	switch peer.Protocol {
	case Raft, Follow, API, Back, Relay:
		if peer.Identity, err = p.cfg.TLS.VerifyClient(cs); err != nil {
			return err
		}
	case Join:
		if !p.joins.allow(from, time.Now()) {
			return ErrTooMany
		}
	default:
		return fmt.Errorf("%w: no ALPN", ErrProtocol)
	}
	switch peer.Protocol {
	case Back, Relay:
		return nil
	case Raft:
		// Who never votes never calls: it answers its leader. And Raft believes whoever
		// calls, also a member that was taken over.
		if !peer.Raft || peer.Role != pki.RoleServer {
			return ErrNoRaft
		}
	}
	if p.queueOf(peer.Protocol) == nil {
		return fmt.Errorf("%s: %w", peer.Protocol, ErrNotServed)
	}
	return nil
}

// limitLife says when an inbound connection ends by itself.
func (p *Port) limitLife(c *conn) {
	end := p.cfg.JoinLife
	if c.peer.Protocol != Join {
		c.maxAge = p.cfg.MaxAge - rand.N(p.cfg.MaxAge/10+1)
		end = c.maxAge
	}
	if c.peer.Protocol == API {
		end += p.cfg.MaxAge / 24
	}
	c.endAfter(end)
}

// deliver hands the connection to whoever serves its protocol.
func (p *Port) deliver(c *conn) bool {
	switch c.peer.Protocol {
	case Back:
		p.back.put(c)
		return true
	case Relay:
		p.relay(c)
		return true
	}
	q := p.queueOf(c.peer.Protocol)
	return q != nil && q.put(c, p.cfg.HandshakeTimeout)
}

// queueOf returns the queue of a protocol's connections, or nil if nobody serves it.
func (p *Port) queueOf(proto Protocol) *queue {
	switch raft, follow := p.raft.Load(), p.follow.Load(); {
	case proto == Raft && raft != nil:
		return raft.queue
	case proto == Follow && follow != nil:
		return follow.queue
	case proto == API && p.api.Load() != nil:
		return p.apiQueue
	case proto == Join && p.join.Load() != nil:
		return p.joinQueue
	}
	return nil
}

// refusal is an inbound connection that judge turned away.
type refusal struct {
	peer Peer
	err  error
}

func (r *refusal) Error() string { return r.err.Error() }
func (r *refusal) Unwrap() error { return r.err }

// logRefusal: a refused node is worth a line now and then, and so is one that does
// not like our certificate; port scanners and broken connections are not.
func (p *Port) logRefusal(raw net.Conn, err error) {
	from := slog.String("from", raw.RemoteAddr().String())
	var r *refusal
	var op *net.OpError
	switch {
	case errors.As(err, &r):
		attrs := []slog.Attr{from, slog.String("protocol", string(r.peer.Protocol)), slog.Any("reason", r.err)}
		if r.peer.Node != "" {
			attrs = append(attrs, slog.Any("node", r.peer.Identity))
		}
		p.quiet.warn(remoteIP(raw), codeOf(r.err), "refused a connection", attrs...)
	case errors.As(err, &op) && op.Op == "remote error" && p.cfg.Certificate == nil: // A TLS alert is normal for a self-signed certificate.
		p.quiet.warn(remoteIP(raw), codeOther, "the other side did not accept this node's certificate", from, slog.Any("error", err))
	default:
		p.cfg.Logger.LogAttrs(context.Background(), slog.LevelDebug, "connection without a handshake", from, slog.Any("error", err))
	}
}
