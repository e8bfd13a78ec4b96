package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// openPort opens the node-to-node port. If the host has no address, it leaves n.Port nil and the node runs without
// peers.
func (n *Member) openPort(ctx context.Context) (err error) {
	if n.TLS, err = n.UseTLS("restore them, or join again as a new node"); err != nil {
		return err
	}
	wanted := n.wantedPlace()
	if !wanted.local().IsValid() {
		n.log.Warn("no node-to-node address yet", "err", n.NoAddressError())
		return nil
	}
	l, err := n.listener(ctx, wanted.listen)
	if err != nil {
		return err
	}
	n.opened.Store(&wanted)
	n.rememberHome(wanted.own)
	n.ResolveAdvertised(ctx)
	cfg := peer.Config{
		Listen: wanted.listen, Listener: l, Advertise: n.LocalAddress(), TLS: n.TLS, Logger: n.log, Start: n.start,
		Generation: n.Greeting, Admit: n.Admit, OnRequest: n.recordRequest, Candidates: n.Book, Route: n.route,
	}
	n.Hooks.ConfigurePort(&cfg)
	n.Port, err = peer.New(cfg)
	return err
}

// KeepListener takes ownership of the listener that was opened during a join. Member.Open later reuses it as the
// node-to-node port.
func (n *Self) KeepListener(at netip.AddrPort, l net.Listener) { n.listening = pendingListener{at, l} }

// pendingListener is a socket that was opened during a join and will become the node-to-node port. The join stores it
// before closing Self.Initialized, and Open takes it afterwards.
type pendingListener struct {
	at       netip.AddrPort
	listener net.Listener // may be nil
}

// take transfers the listener to the caller. If the listener is bound to a different address, take closes it and
// returns nil.
func (e *pendingListener) take(at netip.AddrPort) net.Listener {
	l := e.listener
	e.listener = nil
	if l != nil && e.at != at { // The host's address has changed since the join.
		_ = l.Close()
		l = nil
	}
	return l
}

// connect adds the transports and callbacks to c that the store needs to talk to other nodes.
func (n *Member) connect(c *raftstore.Config) {
	if n.Port == nil {
		return
	}
	c.Address = n.RaftAddress()
	c.Streams, c.Followers = n.Port.Raft(), n.Port.Followers()
	c.AddressOf = func(id ipam.NodeID) (string, bool) {
		address := n.Node(id).Address // the port tries the other candidates too
		return peer.RaftAddress(id, address), address != ""
	}
	c.MoreServers = func() map[ipam.NodeID]string {
		servers := n.Book.TypedServers()
		for id, address := range servers {
			servers[id] = peer.RaftAddress(id, address)
		}
		return servers
	}
	c.Eligible = n.Eligible
	c.Answers = func(ctx context.Context, m ipam.Node) bool {
		there, err := n.Alive(ctx, m)
		return there || err != nil
	}
	c.Forward = func(ctx context.Context, leader ipam.NodeID, address string, request []byte) ([]byte, error) {
		answer, err := n.Client(leader, address).Forward(ctx, request)
		// The leader rejected the request before processing it.
		if code := api.CodeOf(err); code == api.CodeDenied || code == api.CodeInvalid {
			return nil, refusedError{err}
		}
		if err != nil && !peerapi.Sent(err) {
			return nil, fmt.Errorf("%w: %w", raftstore.ErrNotSent, err)
		}
		return answer, err
	}
	c.FetchState = func(ctx context.Context, leader ipam.NodeID, address string) (io.ReadCloser, error) {
		return n.Client(leader, address).FetchState(ctx)
	}
}

// refusedError marks a server's refusal as raftstore.ErrRefused, and leaves its message as it is.
type refusedError struct{ error }

func (e refusedError) Unwrap() []error { return []error{raftstore.ErrRefused, e.error} }

// Client returns a client for another node. address may be in the form of peer.RaftAddress.
func (n *Member) Client(id ipam.NodeID, address string) *peerapi.Client {
	return peerapi.NewClient(n.Port.HTTPClient(id), "https://"+peer.HostPort(address), n.NameOf(id))
}

// Leader returns a client for the leader, or api.CodeNoLeader.
func (n *Member) Leader() (*peerapi.Client, error) {
	s := n.Store.QuickStats()
	if s.Leader == "" {
		return nil, api.Errorf(api.CodeNoLeader, "no leader answers")
	}
	return n.Client(s.Leader, s.LeaderAddress), nil
}

// servePort serves the node-to-node port until the store has stopped, because a stopping leader needs the port to
// transfer leadership.
func (n *Member) servePort(ctx context.Context, ended <-chan struct{}) error {
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	go func() {
		<-ended
		stop()
	}()
	return n.Port.Run(serving)
}

// recordRequest records metrics for a request to another node. It labels them with the node's name from the replicated
// state, so that the number of label values stays bounded.
func (n *Member) recordRequest(to ipam.NodeID, path string, took time.Duration, status int) {
	name := ""
	if to != "" && n.Store != nil {
		name = n.NameOf(to)
	}
	n.opts.Meters.Requested(name, path, took, status)
}

// HandleAPI serves the node-to-node API on the port. Each request is authorized with its sender's current rights.
func (n *Member) HandleAPI(c peerapi.Config) {
	c.Caller = n.caller
	n.Port.HandleAPI(n.opts.Meters.Serving(peerapi.Handler(c)))
}

// listener opens the node-to-node socket. At boot the agent may start before the network is configured, so listener can
// also bind to an address that the host does not have yet.
func (n *Self) listener(ctx context.Context, at netip.AddrPort) (net.Listener, error) {
	if l := n.listening.take(at); l != nil {
		return l, nil
	}
	l, err := peer.Listen(ctx, at)
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		n.log.Warn("the node-to-node address is not configured on this host yet", "listen", at)
		return peer.ListenAhead(ctx, at)
	}
	return l, err
}
