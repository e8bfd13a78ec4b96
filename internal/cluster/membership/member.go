package membership

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// Member is this node in its cluster: the replicated state, and the way to the other
// nodes. It answers what those ask (peerapi.Backend).
type Member struct {
	*Self
	tls  *pki.Store
	Port *peer.Port // nil: the node is alone
	// listens is where port does, as it was found or asked for.
	listens       netip.AddrPort
	uplinks       string                   // by which packets came in for that address then; "": by none
	prober        *candidates.Prober       // nil without Port
	ownCandidates atomic.Pointer[[]string] // for greetings
	republish     chan struct{}            // filled when the address to publish may have changed
	Store         *raftstore.Store
	assigned      Assignment     // what the node serves; zero before it has claimed it
	Holder        *holder.Holder // of that subnet; nil before it is open

	ranges    knownRanges // what members' hosts use
	enrolling sync.Mutex  // one joins through this node while it leads; see enrol
	claims    claims
	routers   routerWatch
	onApply   func([]ipam.Delta) // nil: nobody else is told
	confirmed atomic.Bool        // the state has caught up since the start
	replaced  chan struct{}      // filled when another state has taken its place
	judge     chan struct{}      // filled when the members have changed
}

var _ peerapi.Backend = (*Member)(nil)

// Open opens the port for the other nodes and the replicated state, of a node that belongs
// to a cluster. onApply is called for each entry by the store's own goroutine, without
// deltas when another state has taken the place of all.
func (n *Self) Open(ctx context.Context, onApply func([]ipam.Delta)) (*Member, error) {
	m := &Member{Self: n, onApply: onApply, replaced: make(chan struct{}, 1), judge: make(chan struct{}, 1), republish: make(chan struct{}, 1)}
	if err := m.openPort(ctx); err != nil {
		return nil, err
	}
	cfg := n.StoreConfig()
	m.connect(&cfg)
	cfg.OnApply, cfg.Verified = m.applied, n.verified
	cfg.OnNewGeneration = n.saveHoldings
	var err error
	if m.Store, err = raftstore.Open(cfg); err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	return m, m.refuseTwin(ctx)
}

// Serve has the replicated state and the port work until ctx ends.
func (n *Member) Serve(ctx context.Context, g *errgroup.Group, relay http.Handler) {
	ended := make(chan struct{})
	g.Go(func() error {
		defer close(ended)
		return n.Store.Run(ctx)
	})
	n.servePort(ctx, ended, g, relay)
	g.Go(func() error { return n.awaitReturn(ctx) })
	g.Go(func() error { return n.finishRestore(ctx) })
	g.Go(func() error { return n.fenceOriginal(ctx) })
	g.Go(func() error { return n.followAddress(ctx) })
	if n.Port != nil {
		g.Go(func() error { n.prober.Run(ctx); return nil })
		g.Go(func() error { return n.keepPublished(ctx) })
		g.Go(func() error { return n.keepCandidates(ctx) })
	}
	g.Go(func() error { return n.offer(ctx) })
	g.Go(func() error { return n.keepRelay(ctx) })
}

func (n *Member) applied(_ uint64, deltas []ipam.Delta) {
	n.membersChanged(deltas)
	n.routers.applied(deltas)
	if len(deltas) == 0 {
		select {
		case n.replaced <- struct{}{}:
		default:
		}
	}
	if n.onApply != nil {
		n.onApply(deltas)
	}
}

// Propose has a command executed once, also when leaders change meanwhile. The node
// is up.
func (n *Member) Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error {
	results, err := n.Holder.Submit(ctx, append([]ipam.Command{c}, more...)...)
	if err != nil {
		return Outcome(err)
	}
	return results[0].Err
}

// Forward implements peerapi.Consensus.
func (n *Member) Forward(ctx context.Context, request []byte) ([]byte, error) {
	return n.Store.HandleForward(ctx, request)
}

// FetchState implements peerapi.Consensus.
func (n *Member) FetchState(ctx context.Context, w io.Writer) error {
	_, err := n.Store.SnapshotSave(ctx, w)
	return err
}

// Announce implements peerapi.Members.
func (n *Member) Announce(ctx context.Context, c peerapi.Caller, a peerapi.Announcement) error {
	n.heardFrom(c.Node, a.Address)
	if n.Store.Stats().State != "leader" {
		return api.Errorf(api.CodeNoLeader, "this node does not lead")
	}
	return n.ensure(ctx, ipam.UpdateNode{Node: c.Node, Address: a.Address, Version: ipam.Version(a.Version)})
}

// WhoAmI implements peerapi.Members. A node that the state has and Raft has not was
// left behind by a recovery, or has not been entered yet: it is no member.
func (n *Member) WhoAmI(_ context.Context, c peerapi.Caller) (out peerapi.Standing, _ error) {
	listed := !c.Raft || n.inRaft(c.Node) // a follower is registered, that is all
	n.Store.View(func(s *ipam.State) {
		out.Index, out.Membership = s.Index(), peerapi.Unknown
		if cl, ok := s.Cluster(); ok {
			out.Generation = cl.Generation
		}
		m, ok := s.Node(c.Node)
		switch {
		case ok && m.Removed:
			out.Membership = peerapi.Removed
		case ok && listed:
			out.Membership, out.Draining = peerapi.Member, m.Draining
		}
		sub, _ := s.SubnetIn(ipam.DefaultNetwork, c.Node)
		out.Subnet, out.Epoch = sub.Prefix, sub.Epoch
	})
	return out, nil
}

// CAKey implements peerapi.Members.
func (n *Member) CAKey(_ context.Context, c peerapi.Caller) ([]byte, error) {
	if !n.votes(c.Node) {
		return nil, api.Errorf(api.CodeDenied, "%s does not vote", c.Name)
	}
	ca, err := n.tls.CA()
	if err != nil {
		return nil, api.Errorf(api.CodeNoLeader, "this node has no CA key: %v", err)
	}
	return ca.KeyPEM()
}
