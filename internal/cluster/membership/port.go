package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/logs"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

const (
	// defaultPort is the node-to-node port.
	defaultPort = config.DefaultPort
	// certLife is how long a node's certificate is valid; it is renewed at half of it.
	certLife = 30 * 24 * time.Hour
	// clockPoll is how soon a clock that was set makes the node renew its certificate.
	clockPoll = 5 * time.Second
)

// openTLS opens the directory of certificates.
func (n *Self) openTLS() (*pki.Store, error) {
	return pki.Open(filepath.Join(n.opts.Config.DataDir, tlsDir), pki.Options{Logger: n.log, ClockPoll: clockPoll})
}

func (n *Self) identity(cluster string, role pki.Role) pki.Identity {
	return pki.Identity{Cluster: cluster, Node: n.id.ID, Name: n.id.Name, Role: role, Raft: true} // the leader may grant less
}

// makeCA makes the certificates of a new cluster's first node. A cluster that a
// crash left half made is made anew.
func (n *Self) makeCA(cluster string) error {
	tls, err := n.openTLS()
	if err != nil {
		return err
	}
	if err := tls.Clear(); err != nil {
		return err
	}
	ca, err := pki.NewCA(cluster, time.Now())
	if err != nil {
		return err
	}
	return selfSign(tls, ca, n.identity(cluster, pki.RoleServer))
}

// openPort listens for the other nodes. Without an address there is no port, and
// the node stays alone.
func (n *Member) openPort(ctx context.Context) (err error) {
	if n.tls, err = n.openTLS(); err != nil {
		return err
	}
	n.certs.Store(n.tls)
	if _, ok := n.tls.Identity(); !ok {
		return errors.New("the cluster's certificates are missing from the data directory: restore them, or join again as a new node")
	}
	listen := n.ListenAddress()
	if !listen.IsValid() {
		n.log.Warn("no address for other nodes yet: no default route, and --listen is not given")
		return nil
	}
	n.listens, n.uplinks = listen, strings.Join(hostaddr.Uplinks(listen.Addr()), " ")
	l, err := n.listener(ctx, listen)
	if err != nil {
		return err
	}
	n.resolveAdvertised(ctx)
	n.prober = n.newProber()
	n.Port, err = peer.New(peer.Config{
		Listen: listen, Listener: l, Advertise: n.localAddress(), TLS: n.tls, Logger: n.log,
		Generation: func() uint64 { return n.greeting() }, Admit: func(other peer.Peer) error { return n.admit(other) },
		OnRequest:  n.requested,
		Candidates: n.book, Route: n.route, Own: func() []string { return *n.ownCandidates.Load() },
		OnObserved: n.prober.Observed, OnDialled: n.prober.Dialled,
	})
	return err
}

// early is the socket of a port that is to come. The goroutine that joins puts it
// there before it closes Self.Initialized, the one that opens the port takes it after.
type early struct {
	at       netip.AddrPort
	listener net.Listener // nil: none
}

// take returns the listener, if it is at the address, and gives it up.
func (e *early) take(at netip.AddrPort) net.Listener {
	l := e.listener
	e.listener = nil
	if l != nil && e.at != at { // the host's address has changed since
		l.Close()
		l = nil
	}
	return l
}

func (n *Member) Generation() (g uint64) {
	if n.Store == nil {
		return 0
	}
	n.Store.View(func(s *ipam.State) {
		if c, ok := s.Cluster(); ok {
			g = c.Generation
		}
	})
	return g
}

// connect puts what needs the other nodes into the store's configuration.
func (n *Member) connect(c *raftstore.Config) {
	if n.Port == nil {
		return
	}
	c.Address = peer.RaftAddress(n.id.ID, n.advertised().String())
	c.Streams, c.Followers = n.Port.Raft(), n.Port.Followers()
	c.AddressOf = func(id ipam.NodeID) (string, bool) {
		address := n.addressOf(id) // the port tries the other candidates too
		return peer.RaftAddress(id, address), address != ""
	}
	c.MoreServers = func() map[ipam.NodeID]string {
		servers := n.book.TypedServers()
		for id, address := range servers {
			servers[id] = peer.RaftAddress(id, address)
		}
		return servers
	}
	c.Eligible = func(id ipam.NodeID) (ok bool) {
		n.Store.View(func(s *ipam.State) {
			m, found := s.Node(id)
			ok = found && !m.Removed && !m.Draining && m.Role == ipam.RoleServer
		})
		return ok
	}
	c.Answers = func(ctx context.Context, m ipam.Node) bool {
		there, err := n.answers(ctx, m)
		return there || err != nil
	}
	c.Forward = func(ctx context.Context, leader ipam.NodeID, address string, request []byte) ([]byte, error) {
		answer, err := n.client(leader, address).Forward(ctx, request)
		if code := api.CodeOf(err); code == api.CodeDenied || code == api.CodeInvalid { // before it was looked at
			return nil, fmt.Errorf("%w: %w", raftstore.ErrRefused, err)
		}
		if err != nil && !peerapi.Sent(err) {
			return nil, fmt.Errorf("%w: %w", raftstore.ErrNotSent, err)
		}
		return answer, err
	}
	c.FetchState = func(ctx context.Context, leader ipam.NodeID, address string) (io.ReadCloser, error) {
		return n.client(leader, address).FetchState(ctx)
	}
}

// client calls another node.
func (n *Member) client(id ipam.NodeID, address string) *peerapi.Client {
	if _, hostPort, ok := strings.Cut(address, "@"); ok {
		address = hostPort
	}
	return peerapi.NewClient(n.Port.HTTPClient(id), "https://"+address, n.NameOf(id))
}

func (n *Member) NameOf(id ipam.NodeID) (name string) {
	name = id.Short()
	n.Store.View(func(s *ipam.State) {
		if m, ok := s.Node(id); ok {
			name = m.Name
		}
	})
	return name
}

// leader calls the leader, or says that there is none.
func (n *Member) leader() (*peerapi.Client, error) {
	s := n.Store.Stats()
	if s.Leader == "" {
		return nil, api.Errorf(api.CodeNoLeader, "no leader answers")
	}
	return n.client(s.Leader, s.LeaderAddress), nil
}

// servePort serves the other nodes until the store has ended: a leader that stops
// hands over through it.
func (n *Member) servePort(ctx context.Context, ended <-chan struct{}, g *errgroup.Group, relay http.Handler) {
	if n.Port == nil {
		return
	}
	log := logs.Collected(n.log)
	n.Port.HandleAPI(n.opts.Meters.Serving(peerapi.Handler(peerapi.Config{Backend: n, Relay: relay, Hosts: n.opts.Hosts, Gate: n.gate, Logger: log, Caller: n.caller})))
	n.Port.HandleJoin(peerapi.JoinHandler(n, n.gate, log))
	g.Go(func() error {
		serving, stop := context.WithCancel(context.WithoutCancel(ctx))
		defer stop()
		go func() {
			<-ended
			stop()
		}()
		return n.Port.Run(serving)
	})
	g.Go(func() error {
		err := n.tls.RunRenewal(ctx, func(ctx context.Context, csr []byte) ([]byte, error) { return n.renew(ctx, csr) })
		if ctx.Err() != nil {
			return nil
		}
		return err
	})
	g.Go(func() error { return n.keepCAKey(ctx) })
	g.Go(func() error { return n.keepOut(ctx) })
}

// renew gets this node a new certificate: from its own CA key, or a server's.
func (n *Member) renew(ctx context.Context, csr []byte) ([]byte, error) {
	id, _ := n.tls.Identity()
	if ca, err := n.tls.CA(); err == nil {
		return ca.Sign(csr, id, time.Now(), certLife)
	}
	if errors.Is(n.tls.Check(), pki.ErrNotYetValid) {
		return renewByProof(ctx, n.tls, n.serverAddresses(), csr)
	}
	c, err := n.leader()
	if err != nil {
		return nil, err
	}
	chain, err := c.RenewCertificate(ctx, csr)
	if err != nil {
		return nil, err
	}
	return chain[0], nil
}

// requested counts a request to another node. The names come from the state, so that
// they are as many as the cluster has had members.
func (n *Member) requested(to ipam.NodeID, path string, took time.Duration, status int) {
	name := ""
	if to != "" && n.Store != nil {
		name = n.NameOf(to)
	}
	n.opts.Meters.Requested(name, path, took, status)
}
