package membership

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// Member represents this node as a cluster member. It holds the replicated store and the node-to-node port. Set Self
// and Hooks, then call Open and Serve.
type Member struct {
	*Self
	Hooks  Hooks
	TLS    *pki.Store
	Port   *peer.Port // nil if the host has no address to listen on
	Store  *raftstore.Store
	Holder *holder.Holder // manages the assigned subnet; nil until opened

	assigned  Assignment    // the node's subnet; zero until claimed
	confirmed atomic.Bool   // the state has caught up since the start
	recheck   chan struct{} // signalled when the members have changed

	savedStandby atomic.Pointer[standbyRecord] // the content of standbyFile; nil before it is read
	outOfRaftBy  atomic.Pointer[string]        // the address of a member that no longer lists this node in Raft; see NoteOutOfRaft

	raftEvents      raftEventLog
	surveyRequested atomic.Bool // see RequestSurvey
}

// Hooks are the callbacks from a Member to the packages that build on it. All are required.
type Hooks struct {
	// ConfigurePort is called just before the node-to-node port is created, and may change its settings. For example,
	// NAT discovery adds its callbacks here.
	ConfigurePort func(*peer.Config)
	// Admit may refuse a connection before Member's own checks. It is called only when the store is open.
	Admit func(peer.Peer) error
	// OnApply is called on the store's goroutine after each log entry. The list of deltas is empty if the whole state
	// was replaced.
	OnApply func([]ipam.Delta)
	// OnNewGeneration is called with the current state just before a state of a later generation replaces it.
	OnNewGeneration func(former *ipam.State)
	// Verify asks the other nodes whether this one is still a member, and fences it if not.
	Verify func(context.Context)
	// Routers returns the routers that are receiving subnet updates from this node.
	Routers func() []raftstore.FollowerStat
}

// Open opens the port and the store of a node that belongs to a cluster.
func (n *Member) Open(ctx context.Context) (err error) {
	n.recheck = make(chan struct{}, 1)
	if err := n.openPort(ctx); err != nil {
		return err
	}
	cfg := n.StoreConfig()
	n.connect(&cfg)
	cfg.OnApply, cfg.OnNewGeneration, cfg.Verified = n.applied, n.Hooks.OnNewGeneration, n.verified
	cfg.AwaitDisk = true
	if n.Store, err = raftstore.Open(cfg); err != nil {
		return fmt.Errorf("open store: %w", err)
	}
	return nil
}

// Serve adds the member's background tasks to g. They run the replicated store, serve the node-to-node port and renew
// this node's certificate, until ctx ends. Register the port's handlers before calling Serve.
func (n *Member) Serve(ctx context.Context, g *errgroup.Group) {
	ended := make(chan struct{})
	g.Go(func() error {
		defer close(ended)
		return n.Store.Run(ctx)
	})
	g.Go(func() error { return n.followAddress(ctx) })
	if n.Port == nil {
		return
	}
	g.Go(func() error { return n.servePort(ctx, ended) })
	g.Go(func() error { return n.listenAtPublic(ctx) })
	g.Go(func() error { return n.listenUntilFirstJoin(ctx) })
	g.Go(func() error { return n.enforceMembership(ctx) })
	g.Go(func() error { return n.keepCandidates(ctx) })
	g.Go(func() error {
		if err := n.TLS.RunRenewal(ctx, n.renew); ctx.Err() == nil {
			return err
		}
		return nil
	})
}

func (n *Member) applied(_ uint64, deltas []ipam.Delta) {
	n.membersChanged(deltas)
	n.Hooks.OnApply(deltas)
}

// Propose commits the commands so that they take effect once, even if the leader changes meanwhile.
func (n *Member) Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error {
	if err := n.Removed(); err != nil {
		return api.Errorf(api.CodeConflict, "%w", err).WithHint(n.RejoinHint())
	}
	results, err := n.submit(ctx, append([]ipam.Command{c}, more...))
	if err != nil {
		return n.outcome(err)
	}
	return results[0].Err
}

// submit proposes commands, and retries until their outcome is known.
//
// A retry could apply a command twice. submit normally prevents that by going through n.Holder, which adds a request ID
// so that duplicates are detected. However, n.Holder is created only after the host's network has been set up. Commands
// submitted before then must be idempotent.
func (n *Member) submit(ctx context.Context, commands []ipam.Command) (results []ipam.Result, err error) {
	if n.Holder != nil {
		return n.Holder.Submit(ctx, commands...)
	}
	err = raftstore.Retry(ctx, func(ctx context.Context) (err error) {
		results, err = n.Store.Propose(ctx, ipam.Envelope{Commands: commands})
		return err
	})
	return results, err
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
	if !n.Leads() {
		return api.Errorf(api.CodeNoLeader, "this node is not the leader")
	}
	return n.Ensure(ctx, ipam.UpdateNode{Node: c.Node, Address: a.Address, Version: ipam.Version(a.Version)})
}

// WhoAmI implements peerapi.Members. It tells the calling node whether it is still a member, and which subnet it holds.
//
// A node with a Raft certificate counts as a member only if Raft's configuration lists it. An unlisted node was either
// left out of a recovery or is still waiting to be added.
func (n *Member) WhoAmI(_ context.Context, c peerapi.Caller) (out peerapi.Standing, _ error) {
	listed := !c.Raft || n.InRaft(c.Node) // Followers are never in Raft's configuration.
	n.Store.View(func(s *ipam.State) {
		out.Index, out.Membership = s.Index(), peerapi.Unknown
		cluster, _ := s.Cluster()
		out.Generation, out.Life = cluster.Generation, cluster.Life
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

// View reads the replicated state (raftstore.Store.View).
func (n *Member) View(read func(*ipam.State)) { n.Store.View(read) }

// Node returns a node's record in the replica, or the zero value.
func (n *Member) Node(id ipam.NodeID) (m ipam.Node) {
	n.Store.View(func(s *ipam.State) { m, _ = s.Node(id) })
	return m
}

// Leads reports whether this node is the leader.
func (n *Member) Leads() bool { return n.Store.QuickStats().State == "leader" }

// NameOf returns a node's name, or its short id if the replica lacks the node.
func (n *Member) NameOf(id ipam.NodeID) string { return cmp.Or(n.Node(id).Name, id.Short()) }

// Ensure proposes an idempotent command, and retries if the leader changes. It needs no request ID, so it works while
// the node is still starting.
func (n *Member) Ensure(ctx context.Context, c ipam.Command) error {
	var results []ipam.Result
	err := raftstore.Retry(ctx, func(ctx context.Context) (err error) {
		results, err = n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{c}})
		return err
	})
	if err != nil {
		return n.outcome(err)
	}
	return results[0].Err
}

// ProposeOnce proposes a command without retrying. It returns an error if either the proposal or the command fails.
func (n *Member) ProposeOnce(ctx context.Context, c ipam.Command) (ipam.Result, error) {
	results, err := n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{c}})
	if err != nil {
		return ipam.Result{}, Outcome(err)
	}
	return results[0], results[0].Err
}
