package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// slowDial is the delay of Config.OnSlowDial. The kernel retransmits a SYN after one second.
const slowDial = 500 * time.Millisecond

// target describes the node and the protocol to dial.
type target struct {
	proto Protocol
	// node is the ID of the node that must answer. If it is empty, a Raft connection accepts any node with a Raft
	// certificate, and other connections accept any server.
	node      ipam.NodeID
	anyMember bool        // if node is empty, accept members that are not servers
	onward    ipam.NodeID // the final destination of a Relay connection

	start     StartValue       // if not zero, only this start of the node may answer
	olderCopy []netip.AddrPort // reported to that start; see Port.ReportCopy
	copyProof string           // sent with that report
	laterCopy Start            // the start against which a proof is requested; see Port.Revisit
}

// dial connects to the node whose ID is expect. It tries these paths:
//   - An idle connection that the node has offered.
//   - The given address and the node's other known addresses.
//   - A relay through a server.
//
// If expect is empty or is this node's own ID, dial tries only the given address.
func (p *Port) dial(ctx context.Context, address string, proto Protocol, expect ipam.NodeID) (net.Conn, error) {
	t := target{proto: proto, node: expect}
	if expect == "" || p.isSelf(expect) {
		return p.dialExactly(ctx, address, t)
	}
	if proto == Back || p.back.offers(expect) {
		return p.race(ctx, p.paths(t, address))
	}
	// A node that has just joined or restarted may offer its first connection while its addresses are being tried.
	ctx, cancel := context.WithTimeout(ctx, p.cfg.HandshakeTimeout)
	defer cancel()
	untilOffer, stop := p.back.cancelOnOffer(ctx, expect)
	defer stop()
	c, err := p.race(untilOffer, p.paths(t, address))
	if err != nil && errors.Is(context.Cause(untilOffer), errOffered) {
		return p.race(ctx, p.paths(t, address))
	}
	return c, err
}

// paths returns an attempt for each path to the target's node, in the order in which dial tries them.
func (p *Port) paths(t target, address string) []candidates.Attempt {
	route := p.cfg.Route(t.node)
	direct := p.direct(t, address, route.Listed)
	var offered, relayed []candidates.Attempt
	if t.proto != Back && p.back.offers(t.node) {
		offered = append(offered, func(ctx context.Context, connected func()) (net.Conn, error) { return p.dialBack(ctx, t, connected) })
	}
	if t.proto == API {
		for _, server := range route.Relays {
			relayed = append(relayed, func(ctx context.Context, connected func()) (net.Conn, error) {
				return p.dialThrough(ctx, server, t, connected)
			})
		}
	}
	if route.Hidden {
		return slices.Concat(offered, relayed, direct)
	}
	return slices.Concat(offered, direct, relayed)
}

// dialExactly connects to the given address. Unlike dial, it never falls back to the node's other addresses, its spare
// connections or a relay.
func (p *Port) dialExactly(ctx context.Context, address string, t target) (net.Conn, error) {
	return p.race(ctx, []candidates.Attempt{p.attempt(t, address, nil, nil)})
}

// race runs the attempts until one succeeds, the handshake timeout expires, or the port closes.
func (p *Port) race(ctx context.Context, attempts []candidates.Attempt) (net.Conn, error) {
	if chans.Closed(p.done) {
		return nil, fmt.Errorf("dial: %w", net.ErrClosed)
	}
	if len(attempts) == 0 {
		return nil, errNoAddress
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.HandshakeTimeout)
	defer cancel()
	defer p.cancelWhenDone(cancel)()
	return candidates.Race(ctx, attempts, answered)
}

// answered reports whether err shows that the right node was reached, so trying other addresses would not help.
func answered(err error) bool { return errors.Is(err, ErrRefused) || errors.Is(err, errNotAdmitted) }

// direct returns an attempt for each candidate address of a node, and for hint if it is not empty.
func (p *Port) direct(t target, hint string, listed []string) (attempts []candidates.Attempt) {
	list := listed
	if p.cfg.Candidates != nil {
		list = p.cfg.Candidates.List(t.node, listed)
	}
	if hint != "" && !slices.Contains(list, hint) {
		list = append(slices.Clip(list), hint)
	}
	for _, address := range list {
		attempts = append(attempts, p.attempt(t, address, list, listed))
	}
	return attempts
}

// attempt returns an Attempt that dials address. A DNS name is resolved each time the Attempt runs.
//
// The `all` argument is the node's full list of candidate addresses. The result of the dial is recorded in the address
// book unless that list is nil.
func (p *Port) attempt(t target, address string, all, listed []string) candidates.Attempt {
	record := p.cfg.Candidates != nil && all != nil
	at := func(address string) candidates.Attempt {
		return func(ctx context.Context, connected func()) (net.Conn, error) {
			slow := time.AfterFunc(slowDial, func() { p.reportSlowDial(address) })
			raw, err := dialTCP(ctx, address)
			slow.Stop()
			if err != nil {
				return nil, fmt.Errorf("dial %s: %w", address, err)
			}
			connected()
			c, err := p.handshake(ctx, raw, t)
			switch {
			case !record:
			case err == nil, errors.Is(err, ErrRefused):
				p.cfg.Candidates.Worked(t.node, remoteAddr(raw), listed)
			case errors.Is(err, ErrWrongNode):
				p.cfg.Candidates.Refuted(t.node, address)
			}
			if err != nil {
				return nil, fmt.Errorf("dial %s: %w", address, err)
			}
			return c, nil
		}
	}
	if !candidates.IsName(address) {
		return at(address)
	}
	return func(ctx context.Context, connected func()) (net.Conn, error) {
		found, err := p.cfg.Resolve(ctx, address)
		if record && err == nil {
			p.cfg.Candidates.Resolved(t.node, found)
		}
		var attempts []candidates.Attempt
		for _, a := range found {
			if !slices.Contains(all, a.String()) {
				attempts = append(attempts, func(ctx context.Context, also func()) (net.Conn, error) {
					return at(a.String())(ctx, func() { connected(); also() })
				})
			}
		}
		if len(attempts) == 0 {
			return nil, fmt.Errorf("dial %s: %w", address, cmp.Or(err, errNoAddress))
		}
		return candidates.Race(ctx, attempts, answered)
	}
}

func (p *Port) reportSlowDial(address string) {
	if at, err := netip.ParseAddrPort(address); err == nil {
		p.cfg.OnSlowDial(at.Addr())
	}
}

// handshake performs the client side of the handshake on raw, and closes raw if it fails.
func (p *Port) handshake(ctx context.Context, raw net.Conn, to target) (*conn, error) {
	began := time.Now()
	peer := Peer{Protocol: to.proto}
	cfg := clientTLS(to.proto, func(cs tls.ConnectionState) (err error) {
		if peer.Identity, err = p.cfg.TLS.VerifyServer(cs); err != nil || to.anyMember {
			return err
		}
		return checkIdentity(peer.Identity, to.proto, to.node)
	})
	cfg.GetClientCertificate = p.cfg.TLS.GetClientCertificate
	own := p.ownAddresses(raw)
	own.target, own.copyOf = to.onward, to.start.String()
	own.copyProof, own.laterCopy = to.copyProof, to.laterCopy
	for _, at := range to.olderCopy {
		own.copyAt = append(own.copyAt, at.String())
	}
	t, answer, err := connectOn(ctx, raw, cfg, greeting{generation: p.cfg.Generation(), reason: own.encode()}, &peer)
	if err != nil {
		return nil, err
	}
	said := parseAddresses(answer.reason)
	peer.Start = said.start
	c := newConn(t, raw, peer, p.registry)
	c.copyProof = said.copyProof
	if _, err := p.registry.add(c); err != nil {
		_ = raw.Close()
		return nil, err
	}
	// Register the connection before calling Admit, so that a concurrent DropNode cannot miss it.
	if err := p.cfg.Admit(peer); err != nil {
		c.kill()
		return nil, fmt.Errorf("node %s is %w: %w", peer.Identity, errNotAdmitted, err)
	}
	p.learn(c, said, began)
	if !to.start.IsZero() && to.start != peer.Start.Value {
		_ = c.Close()
		return nil, errOtherStart
	}
	p.probeStale(c)
	p.renewOffers(c)
	return c, nil
}

// Reaches returns nil if the node answers at exactly this address.
func (p *Port) Reaches(ctx context.Context, id ipam.NodeID, address string) error {
	c, err := p.dialExactly(ctx, address, target{proto: API, node: id})
	if err != nil {
		return err
	}
	return c.Close()
}

// ReachesAny returns nil if the node answers at one of its candidate addresses.
func (p *Port) ReachesAny(ctx context.Context, id ipam.NodeID) error {
	c, err := p.race(ctx, p.direct(target{proto: API, node: id}, "", p.cfg.Route(id).Listed))
	if err != nil {
		return err
	}
	return c.Close()
}

// Identify returns the member that answers at address. If the member refuses this node, Identify
// returns the member together with the RefusedError.
func (p *Port) Identify(ctx context.Context, address string) (pki.Identity, error) {
	made, err := p.dialExactly(ctx, address, target{proto: API, anyMember: true})
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused.Server, err
	}
	if err != nil {
		return pki.Identity{}, err
	}
	defer made.Close()
	return made.(*conn).peer.Identity, nil
}

// cancelWhenDone calls cancel when the port closes, until stop is called.
func (p *Port) cancelWhenDone(cancel func()) (stop func()) {
	stopped := make(chan struct{})
	go func() {
		select {
		case <-p.done:
			cancel()
		case <-stopped:
		}
	}()
	return func() { close(stopped) }
}

// checkIdentity verifies that a dial reached the expected node, and that the node's certificate allows it to serve the
// protocol.
func checkIdentity(id pki.Identity, proto Protocol, expect ipam.NodeID) error {
	needsServer := expect == "" && (proto == API || proto == Follow)
	switch {
	case expect != "" && id.Node != expect:
		return fmt.Errorf("%w: %s, not %s", ErrWrongNode, id, expect.Short())
	case proto == Raft && !id.Raft:
		return fmt.Errorf("%s: %w", id, ErrNoRaft)
	case needsServer && id.Role != pki.RoleServer:
		return fmt.Errorf("%w: %s", ErrNotServer, id)
	}
	return nil
}

// clientTLS returns a client configuration that authenticates the server with verify. crypto/tls calls verify before
// the client sends its certificate or any data.
func clientTLS(proto Protocol, verify func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{string(proto)},
		InsecureSkipVerify: true, // verify replaces the checks of the host name and system roots
		VerifyConnection: func(cs tls.ConnectionState) error {
			if cs.NegotiatedProtocol != string(proto) {
				return ErrProtocol
			}
			return verify(cs)
		},
	}
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{KeepAliveConfig: keepAlive, Control: smallSegments}).DialContext(ctx, "tcp", address)
}

// connect dials address and calls connectOn. It also returns the underlying TCP connection.
func connect(ctx context.Context, address string, cfg *tls.Config, hello greeting, peer *Peer) (*tls.Conn, net.Conn, error) {
	raw, err := dialTCP(ctx, address)
	if err != nil {
		return nil, nil, err
	}
	t, _, err := connectOn(ctx, raw, cfg, hello, peer)
	return t, raw, err
}

// connectOn performs the client's TLS handshake and exchanges greetings, until ctx ends. It closes raw on failure. The
// verification callback in cfg must store the server's identity in peer.
func connectOn(ctx context.Context, raw net.Conn, cfg *tls.Config, hello greeting, peer *Peer) (_ *tls.Conn, answer greeting, err error) {
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	t := tls.Client(raw, cfg)
	if err = t.HandshakeContext(ctx); err == nil {
		answer, err = greet(t, hello, peer.Identity)
		peer.Generation = answer.generation
	}
	if err == nil && !stop() {
		err = ctx.Err()
	}
	if err != nil {
		_ = raw.Close()
		if ctx.Err() != nil {
			err = fmt.Errorf("%w (%w)", ctx.Err(), err)
		}
		return nil, answer, err
	}
	return t, answer, nil
}

// greet sends our greeting and reads the server's verdict.
func greet(t *tls.Conn, hello greeting, server pki.Identity) (greeting, error) {
	if _, err := t.Write(hello.encode()); err != nil {
		return greeting{}, err
	}
	answer, err := readGreeting(t)
	if err != nil {
		return greeting{}, fmt.Errorf("waiting for the verdict of %s: %w", server, err)
	}
	if answer.verdict != codeAccepted {
		return greeting{}, &RefusedError{Server: server, Text: answer.reason, Generation: answer.generation, code: answer.verdict}
	}
	return answer, nil
}
