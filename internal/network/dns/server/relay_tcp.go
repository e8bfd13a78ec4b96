package server

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/linux/dnsrelay"
)

// maxRelayConns bounds the TCP connections of one container.
const maxRelayConns = 256

// relayTCP holds the sockets that serve one Docker container's DNS queries over TCP. A resolver uses TCP after a
// truncated UDP answer, or if resolv.conf has the option use-vc.
type relayTCP struct {
	listener net.Listener
	dialers  []*os.File
	// These two pools hold idle sockets for connecting to Docker's DNS server. All queries share the forAll pool.
	// Docker forwards external names to an upstream resolver, so a hanging resolver can tie up that whole pool. The
	// forContainers pool is reserved for container names, so that they still resolve in that case.
	forContainers, forAll chan dnsrelay.Dialer
}

// newRelayTCP takes ownership of the sockets from dnsrelay.OpenTCP: a listener, followed by the dialers.
func newRelayTCP(files []*os.File) (*relayTCP, error) {
	listener, err := net.FileListener(files[0])
	if err != nil {
		closeFiles(files)
		return nil, err
	}
	closeFiles(files[:1]) // the listener has its own descriptor
	t := &relayTCP{listener: listener, dialers: files[1:], forContainers: make(chan dnsrelay.Dialer, 1), forAll: make(chan dnsrelay.Dialer, len(files))}
	t.forContainers <- dnsrelay.Dialer{File: t.dialers[0]}
	for _, file := range t.dialers[1:] {
		t.forAll <- dnsrelay.Dialer{File: file}
	}
	return t, nil
}

func (t *relayTCP) close() {
	_ = t.listener.Close() // a listener has no data to flush
	closeFiles(t.dialers)
}

// serveTCP answers the container's connections until the sockets are closed. Beyond maxRelayConns, connections wait in
// the listener's backlog.
func (r *relay) serveTCP(ctx context.Context, t *relayTCP) {
	var conns errgroup.Group
	conns.SetLimit(maxRelayConns)
	defer func() { _ = conns.Wait() }() // Wait cannot fail, because every goroutine returns nil.
	for {
		c, err := t.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(acceptPause)
			continue
		}
		conns.Go(func() error {
			r.converse(ctx, t, c)
			return nil
		})
	}
}

// converse answers the queries on a TCP connection in order, as Docker's DNS server does, and then closes the
// connection.
func (r *relay) converse(ctx context.Context, t *relayTCP, c net.Conn) {
	defer c.Close()
	for c.SetReadDeadline(time.Now().Add(idleConn)) == nil {
		raw, err := readFramed(c)
		if err != nil {
			return
		}
		reply := r.answerTCP(ctx, t, raw)
		if reply == nil || c.SetWriteDeadline(time.Now().Add(idleConn)) != nil {
			return
		}
		if _, err := c.Write(framed(reply)); err != nil {
			return
		}
	}
}

// answerTCP returns the reply to a DNS message, or nil if the message is to be dropped. It may block while it queries
// Docker's DNS server.
func (r *relay) answerTCP(ctx context.Context, t *relayTCP, raw []byte) []byte {
	s, config := r.server, r.config.Load()
	q := &query{raw: raw, client: config.Client, network: "tcp"}
	final, ok := q.read()
	if !ok {
		return nil
	}
	if final != nil {
		return t.askDocker(q, false)
	}
	s.awaitClient(ctx, q)
	if s.needsName(q) {
		s.resolveAwaiting(ctx, q)
	}
	question := q.msg.Question[0]
	if a, ours := s.answerInDocker(question, config); ours {
		s.served.Add(1)
		if a.Follow != "" {
			q.local = true
			return s.forward(ctx, q)
		}
		if raw := s.neighbourQuery(question, a, config); raw != nil {
			a = withNeighbourAddrs(a, question, t.askDocker(&query{raw: raw}, true))
		}
		return q.pack(q.reply(a))
	}
	name, _, _ := splitDockerName(question.Name, config)
	reply := withoutAddrs(t.askDocker(q, config.DockerHas(name)), s.strayAddrs(config))
	reply = s.keepOverride(reply, config.Client)
	if len(reply) >= headerSize && isUnresolved(reply) {
		if a, found := s.answerBySearch(question, config); found {
			return q.pack(q.reply(a))
		}
	}
	return reply
}

// askDocker sends the query to Docker's DNS server over TCP. It returns the reply, or SERVFAIL after a failure.
//
// If asked over UDP, Docker would also use UDP upstream, and large answers would be truncated.
func (t *relayTCP) askDocker(q *query, isContainerName bool) []byte {
	var reserved chan dnsrelay.Dialer
	if isContainerName {
		reserved = t.forContainers
	}
	var dialer dnsrelay.Dialer
	select {
	case dialer = <-reserved:
		defer func() { reserved <- dialer }()
	case dialer = <-t.forAll:
		defer func() { t.forAll <- dialer }()
	case <-time.After(forwardTime):
		return q.failed()
	}
	if reply, err := exchangeTCP(dialer, q.raw); err == nil {
		return reply
	}
	return q.failed()
}

func exchangeTCP(dialer dnsrelay.Dialer, question []byte) (reply []byte, err error) {
	defer func() { err = errors.Join(err, dialer.Disconnect()) }()
	if err := errors.Join(dialer.SetDeadline(time.Now().Add(pendingTimeout)), dialer.Connect()); err != nil {
		return nil, err
	}
	if _, err := dialer.Write(framed(question)); err != nil {
		return nil, err
	}
	return readFramed(dialer)
}
