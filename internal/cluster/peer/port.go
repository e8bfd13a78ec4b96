package peer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/ipam"
)

// Port is the node-to-node port of one node. All methods are safe for concurrent
// use.
type Port struct {
	cfg       Config
	listener  net.Listener
	advertise netip.AddrPort

	pending  *pending
	turns    turns
	registry *registry
	joins    *keyedLimiter[netip.Addr] // connections of joining machines
	asked    *keyedLimiter[asker]      // wrong requests to join
	quiet    *quiet
	wg       sync.WaitGroup // of the handshakes

	raft      atomic.Pointer[StreamLayer] // nil: Raft is not served
	follow    atomic.Pointer[StreamLayer] // nil: nobody can follow this node
	api, join atomic.Pointer[http.Handler]
	back      back // to nodes that cannot be called
	apiQueue  *queue
	joinQueue *queue

	done chan struct{} // closed when the port closes
	once sync.Once

	mu          sync.Mutex // guards what follows
	clients     map[ipam.NodeID]*http.Client
	reconnected map[ipam.NodeID]chan struct{} // see reconnectedTo
}

// keepAlive finds out within 20 s that the other side of a silent connection is
// gone. Raft keeps connections in a pool and does not ask.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 3 * time.Second, Count: 3}

// Listen opens the socket of a port that is to come: others can connect, and are
// served once a Port with this listener runs. A machine that joins has it before it
// asks, so that a taken address is known before anything changes and nobody who hears
// of the new node early is turned away.
func Listen(ctx context.Context, at netip.AddrPort) (net.Listener, error) {
	lc := net.ListenConfig{KeepAliveConfig: keepAlive, Control: smallSegments}
	return lc.Listen(ctx, "tcp", at.String())
}

// segment is the most that one packet carries for the nodes themselves. Some links on the way
// drop larger ones than 1400 bytes and tell nobody: then a handshake with its certificates
// would never end.
const segment = 1200

func smallSegments(_, _ string, c syscall.RawConn) error {
	return setOption(c, unix.SOL_TCP, unix.TCP_MAXSEG, segment)
}

func setOption(c syscall.RawConn, level, name, value int) (refused error) {
	err := c.Control(func(fd uintptr) { refused = unix.SetsockoptInt(int(fd), level, name, value) })
	return errors.Join(err, refused)
}

// ListenAhead is Listen at an address that the host need not have yet.
func ListenAhead(ctx context.Context, at netip.AddrPort) (net.Listener, error) {
	lc := net.ListenConfig{KeepAliveConfig: keepAlive, Control: func(network, address string, c syscall.RawConn) error {
		return errors.Join(smallSegments(network, address, c), setOption(c, unix.SOL_IP, unix.IP_FREEBIND, 1))
	}}
	return lc.Listen(ctx, "tcp", at.String())
}

// ListenOn is ListenAhead for the connections that arrive by one interface. The kernel refuses all others, such as those of this
// host's containers, whatever the firewall says.
func ListenOn(ctx context.Context, at netip.AddrPort, device string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAliveConfig: keepAlive, Control: func(network, address string, c syscall.RawConn) error {
		var refused error
		err := c.Control(func(fd uintptr) { refused = unix.BindToDevice(int(fd), device) })
		return errors.Join(err, refused, smallSegments(network, address, c), setOption(c, unix.SOL_IP, unix.IP_FREEBIND, 1))
	}}
	return lc.Listen(ctx, "tcp", at.String())
}

// New opens the port, so that its address is known and a taken one is an error
// here, but accepts nothing before Run. Close is for a Port that is never run.
func New(cfg Config) (*Port, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("peer: %w", err)
	}
	cfg = cfg.withDefaults()
	l := cfg.Listener
	if l == nil {
		var err error
		if l, err = Listen(context.Background(), cfg.Listen); err != nil {
			return nil, err
		}
	}
	p := &Port{
		cfg: cfg, listener: l, advertise: cfg.Advertise, done: make(chan struct{}),
		pending: &pending{max: cfg.MaxPending, maxPerIP: cfg.MaxPendingPerIP}, turns: newTurns(),
		registry: &registry{
			maxPerNode: cfg.MaxPerNode, maxJoins: cfg.MaxJoins, maxJoinsPerIP: cfg.MaxJoinsPerIP,
			conns: map[*conn]struct{}{},
		},
		joins:   newKeyedLimiter[netip.Addr](cfg.JoinBurst, cfg.JoinEvery),
		asked:   newKeyedLimiter[asker](cfg.JoinBurst, cfg.JoinEvery),
		quiet:   &quiet{log: cfg.Logger},
		clients: map[ipam.NodeID]*http.Client{},
	}
	if !p.advertise.IsValid() {
		p.advertise = netip.AddrPortFrom(cfg.Listen.Addr(), l.Addr().(*net.TCPAddr).AddrPort().Port())
	}
	p.apiQueue, p.joinQueue = newQueue(p.Addr()), newQueue(p.Addr())
	return p, nil
}

// Advertise returns the address at which other nodes reach this one.
func (p *Port) Advertise() netip.AddrPort { return p.advertise }

// Addr returns the same as a net.Addr.
func (p *Port) Addr() net.Addr { return net.TCPAddrFromAddrPort(p.advertise) }

// Run serves until ctx ends, then closes all connections: HTTP requests get a
// second to end. Raft must have been shut down before, or its transport complains
// about a closed listener. Run always returns nil: it retries a failed accept.
func (p *Port) Run(ctx context.Context) error {
	api, join := p.httpServer(p.serveAPI), p.joinServer()
	var servers sync.WaitGroup
	servers.Go(func() { p.serveHTTP(api, p.apiQueue) })
	servers.Go(func() { p.serveHTTP(join, p.joinQueue) })
	defer context.AfterFunc(ctx, p.stopListening)()
	p.accept(p.listener, &p.wg)
	p.stopListening()
	// First those that have not been heard yet, then the requests that run, then
	// whatever is left.
	p.pending.closeAll()
	p.wg.Wait()
	shutdown(api, join)
	servers.Wait()
	p.Close()
	return nil
}

// ServeAlso serves the connections of a further listener until ctx ends, and then closes the listener. Connections that
// are established stay open.
func (p *Port) ServeAlso(ctx context.Context, l net.Listener) {
	var handshakes sync.WaitGroup
	defer handshakes.Wait()
	handshakes.Go(func() { p.accept(l, &handshakes) })
	<-ctx.Done()
	_ = l.Close() // Only a second Close fails.
}

// accept takes connections in until the listener is closed.
func (p *Port) accept(l net.Listener, handshakes *sync.WaitGroup) {
	failures := 0
	for {
		c, err := l.Accept()
		switch {
		case err == nil:
			failures = 0
			handshakes.Go(func() { p.serve(c) })
		case errors.Is(err, net.ErrClosed):
			return
		default:
			// Out of descriptors, most likely. They come back; the port must not go.
			delay := backoff.Delay(failures, 5*time.Millisecond, time.Second)
			failures++
			p.quiet.warn(netip.Addr{}, codeOther, "cannot accept a connection, will retry", slog.Any("error", err))
			select {
			case <-time.After(delay):
			case <-p.done:
			}
		}
	}
}

// stopListening ends accept and tells everything that waits.
func (p *Port) stopListening() {
	p.once.Do(func() {
		close(p.done)
		p.listener.Close()
	})
}

// Close releases everything at once. Run does it too.
func (p *Port) Close() {
	p.stopListening()
	p.pending.closeAll()
	p.apiQueue.Close()
	p.joinQueue.Close()
	for _, served := range []*atomic.Pointer[StreamLayer]{&p.raft, &p.follow} {
		if l := served.Swap(nil); l != nil {
			l.Close()
		}
	}
	p.registry.close()
	p.closeClients()
}

// DropNode closes every connection with the node, in both directions. Called
// after the node was removed in what Admit looks at, it leaves none behind:
// connections enter the list that DropNode walks before Admit is asked.
func (p *Port) DropNode(id ipam.NodeID) {
	p.mu.Lock()
	client := p.clients[id]
	delete(p.clients, id)
	p.mu.Unlock()
	if client != nil {
		client.CloseIdleConnections()
	}
	n := p.registry.kill(func(c *conn) bool { return c.peer.Node == id })
	if n > 0 {
		p.cfg.Logger.Info("closed connections of a node", "node", id, "connections", n)
	}
}

// Review asks Admit about every open connection anew, in both directions, and ends those
// that it refuses by now. Whoever changes what Admit looks at calls it afterwards: like
// DropNode it leaves none behind.
func (p *Port) Review() {
	for _, c := range p.registry.list(func(c *conn) bool { return c.peer.Protocol != Join }) {
		err := p.cfg.Admit(c.peer)
		switch {
		case errors.Is(err, ipam.ErrNodeRemoved):
			p.DropNode(c.peer.Node)
		case err != nil && !c.killed.Load():
			p.cfg.Logger.Info("closed a connection", "node", c.peer.Identity, "protocol", c.peer.Protocol, "reason", err)
			c.kill()
		}
	}
}

func (p *Port) closeClients() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clients {
		c.CloseIdleConnections()
	}
	clear(p.clients)
}
