package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"reflect"
	"time"

	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// Protocol is what a connection is for; its text is the ALPN name.
type Protocol string

const (
	Raft   Protocol = "stellar-raft/1"
	Follow Protocol = "stellar-follow/1"
	API    Protocol = "stellar-api/1"
	Join   Protocol = "stellar-join/1"
	// Back is the API in the other direction: who was called asks.
	Back Protocol = "stellar-back/1"
	// Relay carries another connection, from a caller through a server to a third node.
	Relay Protocol = "stellar-relay/1"
)

// Peer is the other side of a connection, as far as its certificate is in order.
type Peer struct {
	pki.Identity
	Generation uint64 // of the cluster, as the other side knows it
	Start      Start  // of the other side's agent
	Protocol   Protocol
	Inbound    bool // it called us
}

// Config of a Port. Zero values mean DefaultConfig's.
type Config struct {
	Listen    netip.AddrPort // port 0: any free one
	Listener  net.Listener   // of Listen, by the function of that name; nil: New makes it. The Port closes it
	Advertise netip.AddrPort // at which other nodes reach this one; zero: the one listened on
	TLS       *pki.Store
	Logger    *slog.Logger // nil: discard
	Start     Start        // of this agent; it goes into every greeting

	// Certificate, if not nil, replaces the certificate in TLS. A machine that is no member yet sets it.
	Certificate *tls.Certificate

	// Generation returns a number for the cluster's generation as this node knows it,
	// which Admit understands; it goes
	// into every greeting. nil: 0.
	Generation func() uint64
	// Admit is asked about each peer whose certificate is in order, before anything
	// is read from it or sent to it, and again by Review: whether its node was removed,
	// whether it may call for Raft, and whether its generation may speak to ours. An
	// error refuses the connection; the text reaches an inbound peer, which can
	// recognise ErrGeneration, ErrNoRaft, ipam.ErrNodeRemoved, ipam.ErrNodeNotFound and
	// ipam.ErrMachineMismatch. It is called by many goroutines at once and must not
	// block. nil: all.
	Admit func(Peer) error
	// OnRequest is told of each request that HTTPClient has sent: the node that it was
	// for (empty: any server), its path, how long the answer's beginning took, and its
	// status, 0 for no answer. It must not block. nil: nobody.
	OnRequest func(to ipam.NodeID, path string, took time.Duration, status int)

	// Candidates is tried by each dial to a node, and learns from each connection; nil: there is
	// no such book. None of the following functions but Resolve may block, and each may be nil.
	Candidates *candidates.Book
	// Route returns what the replicated state says about the ways to a node.
	Route func(ipam.NodeID) Route
	// Own returns this node's candidates, the published one first. Each greeting has them.
	Own func() []string
	// OnObserved is told from which address a server sees this node connect.
	OnObserved func(server ipam.NodeID, addr netip.Addr)
	// OnDialled is told at which address a member has reached this node.
	OnDialled func(netip.AddrPort)
	// OnSighting is told of each admitted handshake with a member.
	OnSighting func(Sighting)
	// OnSlowDial is told of each IP address that has not answered a TCP dial before its first retransmission.
	OnSlowDial func(netip.Addr)
	// Resolve looks up a candidate that is a name.
	Resolve func(ctx context.Context, candidate string) ([]netip.AddrPort, error)

	HandshakeTimeout time.Duration // from the first byte to the verdict
	// Connections that have not shown who they are, at most: beyond it the oldest
	// of the same address (/64 for IPv6) or of all is closed in favour of a new one.
	MaxPending, MaxPendingPerIP int
	// Connections of one node to this one, at most: beyond it the oldest is closed,
	// for those that a partition left behind must not keep the node out.
	MaxPerNode int
	// Connections of machines that join: at most, and at most per address. Each
	// address may open JoinBurst of them at once and one more every JoinEvery; as many
	// wrong requests it may send. None lives longer than JoinLife.
	MaxJoins, MaxJoinsPerIP, JoinBurst int
	JoinEvery, JoinLife                time.Duration
	// MaxAge is how old an inbound connection may become, so that the certificate
	// on it is verified again; up to a tenth less, at random. HTTP connections end
	// after the requests that run on them, or an hour (1/24) later.
	MaxAge time.Duration
}

// DefaultConfig returns what the zero values mean.
func DefaultConfig() Config {
	return Config{
		Logger:           slog.New(slog.DiscardHandler),
		Generation:       func() uint64 { return 0 },
		Admit:            func(Peer) error { return nil },
		Route:            func(ipam.NodeID) Route { return Route{} },
		Own:              func() []string { return nil },
		OnObserved:       func(ipam.NodeID, netip.Addr) {},
		OnDialled:        func(netip.AddrPort) {},
		OnSighting:       func(Sighting) {},
		OnSlowDial:       func(netip.Addr) {},
		Resolve:          candidates.Resolve,
		HandshakeTimeout: 5 * time.Second,
		MaxPending:       256,
		MaxPendingPerIP:  64,
		MaxPerNode:       64,
		MaxJoins:         64,
		MaxJoinsPerIP:    8,
		JoinBurst:        30,
		JoinEvery:        6 * time.Second,
		JoinLife:         2 * time.Minute,
		MaxAge:           24 * time.Hour,
	}
}

// withDefaults replaces each zero field by that of DefaultConfig.
func (c Config) withDefaults() Config {
	defaults := reflect.ValueOf(DefaultConfig())
	for field, value := range reflect.ValueOf(&c).Elem().Fields() {
		if value.IsZero() {
			value.Set(defaults.FieldByIndex(field.Index))
		}
	}
	return c
}

// Validate names everything that is wrong with the configuration.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	if !c.Listen.IsValid() {
		errs = append(errs, errors.New("no address to listen on"))
	}
	if c.TLS == nil {
		errs = append(errs, errors.New("no certificates"))
	}
	if at := c.Advertise; at.IsValid() && (at.Port() == 0 || at.Addr().IsUnspecified()) {
		errs = append(errs, fmt.Errorf("the advertised address %s is not reachable by other nodes", at))
	}
	if !c.Advertise.IsValid() && c.Listen.IsValid() && c.Listen.Addr().IsUnspecified() {
		errs = append(errs, fmt.Errorf("listening on %s needs an address to advertise", c.Listen))
	}
	for _, d := range [...]time.Duration{c.HandshakeTimeout, c.JoinEvery, c.JoinLife, c.MaxAge} {
		if d < 0 {
			errs = append(errs, fmt.Errorf("negative time %s", d))
		}
	}
	for _, n := range [...]int{c.MaxPending, c.MaxPendingPerIP, c.MaxPerNode, c.MaxJoins, c.MaxJoinsPerIP, c.JoinBurst} {
		if n < 0 {
			errs = append(errs, fmt.Errorf("negative limit %d", n))
		}
	}
	return errors.Join(errs...)
}
