package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

// A certificate is valid for a month and a connection lasts a day, so neither proves that a node is still authorized.
// The replicated state is therefore checked on each request (caller), on each new connection (Admit), and whenever the
// membership changes (enforceMembership).

const (
	// dropDelay is how long a removed node's connections stay open, so that the node learns of its removal and stops
	// allocating addresses. Its requests are already refused during that time.
	dropDelay = 250 * time.Millisecond
	// recheckInterval is how often open connections are authorized again when the membership has not changed.
	recheckInterval = 2 * time.Second
)

// Record returns another node's record and membership status. A node without a record is still reported as a member in
// these cases, because the local replica may be incomplete:
//   - The replica is not up to date.
//   - The node is in Raft's configuration.
//   - A reclaim is in progress.
func (n *Member) Record(id ipam.NodeID) (m ipam.Node, status peerapi.Membership) {
	known, reclaim := false, false
	n.Store.View(func(s *ipam.State) {
		if m, known = s.Node(id); !known {
			c, _ := s.Cluster()
			reclaim = c.Reclaim
		}
	})
	switch {
	case m.Removed:
		return m, peerapi.Removed
	case known || reclaim || n.InRaft(id) || !n.Current():
		return m, peerapi.Member
	}
	return m, peerapi.Unknown
}

// Read implements replica.Reader. Callers that do not care whether the state is current can use View.
func (n *Member) Read(fn func(replica.View)) {
	// Read the flag before the state, so that an old state is never reported as caught up.
	caughtUp := n.confirmed.Load()
	n.Store.View(func(s *ipam.State) { fn(replica.View{State: s, CaughtUp: caughtUp}) })
}

// Current reports whether this node's replica has caught up since the start and has recently heard from a leader.
func (n *Member) Current() bool {
	if !n.confirmed.Load() {
		return false
	}
	s := n.Store.QuickStats()
	return s.LastContact >= 0 && s.LastContact < silence+s.BeatSlack
}

// ReplicaState reports how current this node's replica is.
func (n *Member) ReplicaState() api.ReplicaState {
	switch {
	case !n.confirmed.Load():
		return api.ReplicaNotCaughtUp
	case !n.Current():
		return api.ReplicaLeaderless
	}
	return api.ReplicaCurrent
}

// caller returns who sent the request that ctx belongs to.
func (n *Member) caller(ctx context.Context) (peerapi.Caller, bool) {
	other, ok := peer.Caller(ctx)
	if !ok {
		return peerapi.Caller{}, false
	}
	return n.rights(other), true
}

// rights determines a peer's role and membership status, which are used to authorize its requests. It starts with the
// role in the peer's certificate. The replicated state can reduce those rights, for example after a removal, but never
// extends them.
func (n *Member) rights(other peer.Peer) peerapi.Caller {
	c := peerapi.Caller{Node: other.Node, Name: other.Name, Role: other.Role.String(), Raft: other.Raft}
	m, status := n.Record(other.Node)
	switch {
	case status != peerapi.Member:
		c.Membership = status
	case n.outdated(other):
		c.Membership = peerapi.Unknown
	case m.Role == ipam.RoleRouter:
		c.Role = api.RoleRouter
	case m.Role == ipam.RoleNode && c.Role != api.RoleRouter:
		c.Role = api.RoleNode
	}
	return c
}

// Admit returns an error if a connection with another node is not allowed. It refuses:
//   - Removed nodes, even though their certificates are still valid.
//   - Nodes whose state predates the last recovery.
//   - Raft connections from non-voters, because Raft itself trusts any caller.
//
// A recovery may leave out several nodes, including this one. Admit refuses Raft connections among those nodes, so that
// they cannot form a second cluster.
func (n *Member) Admit(other peer.Peer) error {
	if since, left := n.LeftBehind(); left && other.Protocol == peer.Raft && IncarnationOf(other.Generation).Compare(since) < 0 {
		return ErrLeftBehind
	}
	if n.Store == nil {
		return nil
	}
	if err := n.Hooks.Admit(other); err != nil {
		return err
	}
	m, status := n.Record(other.Node)
	unconfirmed := m.ID == "" && status == peerapi.Member
	isRouter := other.Role == ipam.RoleRouter || m.Role == ipam.RoleRouter
	switch {
	case status == peerapi.Removed:
		return fmt.Errorf("%s: %w", m.Name, ipam.ErrNodeRemoved)
	case n.outdated(other):
		return fmt.Errorf("generation %s, the cluster is at %s: %w", IncarnationOf(other.Generation), n.Incarnation(), peer.ErrGeneration)
	case other.Protocol == peer.Follow && isRouter:
		return fmt.Errorf("%s is a router: %w", other.Name, peer.ErrNoRaft)
	case other.Protocol == peer.Relay && (isRouter || status == peerapi.Unknown):
		return fmt.Errorf("%s may not use a relay: %w", other.Name, peer.ErrNotServed)
	case !other.Inbound || unconfirmed:
		return nil
	case other.Protocol == peer.Raft && !n.Store.MayCall(other.Node):
		return fmt.Errorf("%s has no vote: %w", other.Name, peer.ErrNoRaft)
	case other.Protocol == peer.Follow && status == peerapi.Unknown:
		return fmt.Errorf("%s: %w", other.Name, ipam.ErrNodeNotFound)
	}
	return nil
}

// membersChanged wakes enforceMembership if an entry may have changed a node's rights. It is called by
// the store's goroutine.
func (n *Member) membersChanged(deltas []ipam.Delta) {
	if len(deltas) > 0 && !slices.ContainsFunc(deltas, func(d ipam.Delta) bool {
		switch d.(type) {
		case ipam.NodePut, ipam.ClusterPut:
			return true
		}
		return false
	}) {
		return
	}
	chans.Notify(n.recheck)
}

// enforceMembership closes open connections that Admit no longer allows. It checks them after each membership change.
// It also checks periodically, because a node can gain or lose its vote without a change to the replicated state.
//
// On the leader, each check first drops removed nodes from Raft, so that they do not count towards the quorum. It
// ends by reviewing the target number of voters.
func (n *Member) enforceMembership(ctx context.Context) error {
	adopter := targetAdopter{member: n}
	for {
		changed := false
		select {
		case <-ctx.Done():
			return nil
		case <-n.recheck:
			changed = true
		case <-chans.NextTick(recheckInterval):
		}
		if n.Leads() {
			n.DropRemoved(ctx)
		}
		if (changed || len(n.recheck) > 0) && !chans.Sleep(ctx, dropDelay) {
			return nil
		}
		n.Port.Review()
		adopter.review(ctx)
	}
}

// outdated reports whether a caller's state predates the cluster's last restore or recovery. There are two exceptions:
//   - A node in Raft's configuration is never outdated, even if it lags behind.
//   - A new node without any state (generation 0) is outdated only for Raft connections. It may use the API.
func (n *Member) outdated(other peer.Peer) bool {
	if !other.Raft && other.Protocol != peer.Raft {
		return false // A follower receives the newer state from its server.
	}
	newcomerOutsideRaft := other.Generation == 0 && other.Protocol != peer.Raft
	if !other.Inbound || IncarnationOf(other.Generation).Compare(n.Incarnation()) >= 0 || newcomerOutsideRaft {
		return false
	}
	return !n.InRaft(other.Node)
}
