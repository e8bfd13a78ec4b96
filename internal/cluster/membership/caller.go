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
	"stellar.io/stellar/ipam"
)

// A certificate is valid for a month and a connection lives for a day, so neither says
// what its owner may do now. The state of the node that is asked does: at each request
// (caller), when a connection opens, and whenever the members change (admit, enforceMembership).

const (
	// dropDelay is how long the connections of a node outlive its removal: over them it
	// hears of that, and binds no new address. Its requests are refused already.
	dropDelay = 250 * time.Millisecond
	// recheckInterval is how often the open connections are checked without a change of members.
	recheckInterval = 2 * time.Second
)

// Record returns what the state says of another node. One that it does not know gets the
// benefit of the doubt, and so the rights of its certificate, as long as this node may be
// the one that is wrong: its state has not caught up, Raft has the other as a member, or
// nodes claim what a restored state lacks. Then it is a member without a record.
func (n *Member) Record(id ipam.NodeID) (m ipam.Node, standing peerapi.Membership) {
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

// CaughtUp reports whether the state has caught up with the cluster since the start.
func (n *Member) CaughtUp() bool { return n.confirmed.Load() }

// Current reports whether this node's state is the cluster's: it has caught up since the
// start, and has heard a leader lately.
func (n *Member) Current() bool {
	if !n.confirmed.Load() {
		return false
	}
	s := n.Store.Stats()
	return s.LastContact >= 0 && s.LastContact < silence+s.BeatSlack
}

// caller returns who sent the request that ctx belongs to.
func (n *Member) caller(ctx context.Context) (peerapi.Caller, bool) {
	other, ok := peer.Caller(ctx)
	if !ok {
		return peerapi.Caller{}, false
	}
	return n.rights(other), true
}

// rights returns another node with what both its certificate and the state allow it.
func (n *Member) rights(other peer.Peer) peerapi.Caller {
	c := peerapi.Caller{Node: other.Node, Name: other.Name, Role: other.Role.String(), Raft: other.Raft}
	m, standing := n.Record(other.Node)
	switch {
	case standing != peerapi.Member:
		c.Membership = standing
	case n.outdated(other):
		c.Membership = peerapi.Unknown
	case m.Role == ipam.RoleRouter:
		c.Role = api.RoleRouter
	case m.Role == ipam.RoleNode && c.Role != api.RoleRouter:
		c.Role = api.RoleNode
	}
	return c
}

// Admit refuses nodes that were removed, for their certificates are valid still, those
// of a life of the cluster that a restore or a recovery has ended, and for Raft those
// that have no vote: it believes whoever calls. A node that was itself left behind by a
// recovery speaks Raft with nobody but those who may take it back: with others that were
// left behind, it would go on as a second cluster.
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
	m, standing := n.Record(other.Node)
	doubt := m.ID == "" && standing == peerapi.Member
	switch {
	case standing == peerapi.Removed:
		return fmt.Errorf("%s: %w", m.Name, ipam.ErrNodeRemoved)
	case n.outdated(other):
		return fmt.Errorf("generation %s, the cluster is at %s: %w", IncarnationOf(other.Generation), n.Incarnation(), peer.ErrGeneration)
	case other.Protocol == peer.Follow && (other.Role == ipam.RoleRouter || m.Role == ipam.RoleRouter):
		return fmt.Errorf("%s is a router: %w", other.Name, peer.ErrNoRaft)
	case other.Protocol == peer.Relay && (other.Role == ipam.RoleRouter || m.Role == ipam.RoleRouter || standing == peerapi.Unknown):
		return fmt.Errorf("%s may not use a relay: %w", other.Name, peer.ErrNotServed)
	case !other.Inbound || doubt:
		return nil
	case other.Protocol == peer.Raft && !n.Store.MayCall(other.Node):
		return fmt.Errorf("%s has no vote: %w", other.Name, peer.ErrNoRaft)
	case other.Protocol == peer.Follow && standing == peerapi.Unknown:
		return fmt.Errorf("%s: %w", other.Name, ipam.ErrNodeNotFound)
	}
	return nil
}

// membersChanged has the open connections judged anew when an entry may have changed
// what their nodes may do. It is called by the store's own goroutine.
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

// enforceMembership ends the connections of those whom the state shuts out, on every node, as soon
// as it has applied that. The leader takes them out of Raft first: nobody speaks with
// them any more, so they must not count for a quorum. Votes change without an entry of
// the state, so it also looks by itself.
func (n *Member) enforceMembership(ctx context.Context) error {
	tick := time.NewTicker(recheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.recheck:
		case <-tick.C:
		}
		if n.Leads() {
			n.DropRemoved(ctx)
		}
		if !chans.Sleep(ctx, dropDelay) {
			return nil
		}
		n.Port.Review()
	}
}

// outdated reports whether another node belongs to a life of the cluster that a
// restore or a recovery has ended. One that lags behind in Raft does not. Generation
// 0 is a node that has not read its state yet: it may ask as one that has just joined,
// but who calls for Raft, to have a vote or to lead, is known to Raft or of the past.
func (n *Member) outdated(other peer.Peer) bool {
	if !other.Raft && other.Protocol != peer.Raft {
		return false // a follower is where its server was, and is sent what is newer
	}
	if !other.Inbound || IncarnationOf(other.Generation).Compare(n.Incarnation()) >= 0 || other.Generation == 0 && other.Protocol != peer.Raft {
		return false
	}
	return !n.InRaft(other.Node)
}
