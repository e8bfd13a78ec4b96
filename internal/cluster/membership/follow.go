package membership

import (
	"context"
	"errors"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// maxNonvoters is how many members of Raft do not vote, at most: the leader sends each
// of them some 20 messages a second also when nothing happens. Further nodes follow a
// server instead.
const maxNonvoters = 64

// Followers implements peerapi.Followed.
func (n *Member) Followers(context.Context) ([]raftstore.FollowerStat, error) {
	return append(n.Store.FollowedBy(), n.routers.stats()...), nil
}

// follows reports whether this node follows a server and has no part in Raft.
func (n *Member) follows() bool { return n.Store.Follows() }

// Following is what is known of the nodes that have no part in Raft.
type Following struct {
	raft  map[ipam.NodeID]bool // members of Raft; empty: not known
	heard map[ipam.NodeID]bool // followers that a server has a stream to
	// complete: a server has told its followers. Those of a dead server go to another one.
	// unanswered: all were asked, and none has.
	complete, unanswered bool
}

// is reports whether a node is a follower.
func (f Following) is(m ipam.Node) bool {
	return len(f.raft) > 0 && !f.raft[m.ID] && m.Role == ipam.RoleNode && !m.Removed
}

// expects reports whether a member is up only if a server has a stream to it: a router, a follower,
// and a server that Raft does not list, such as one that a recovery has left behind.
func (f Following) expects(m ipam.Node) bool {
	return !m.Removed && (m.Role == ipam.RoleRouter || len(f.raft) > 0 && !f.raft[m.ID])
}

// whoFollows asks the members of Raft who follows them, when there is somebody who
// should: at once, and within leaderPatience.
func (n *Member) whoFollows(ctx context.Context) Following {
	f := Following{raft: map[ipam.NodeID]bool{}, heard: map[ipam.NodeID]bool{}}
	members := n.Store.Peers()
	for _, m := range members {
		f.raft[m.ID] = true
	}
	any := false
	n.Store.View(func(s *ipam.State) {
		for m := range s.Nodes() {
			any = any || f.expects(m)
		}
	})
	if !any {
		return f
	}
	for _, s := range append(n.Store.FollowedBy(), n.routers.stats()...) {
		f.heard[s.Node] = true
	}
	if n.follows() && n.Store.Stats().Following != "" {
		f.heard[n.id.ID] = true
	}
	if _, forwarded := server.Forwarded(ctx); forwarded || n.Port == nil {
		return f
	}
	f.complete = f.raft[n.id.ID]
	ctx, cancel := context.WithTimeout(ctx, leaderPatience)
	defer cancel()
	var tasks sync.WaitGroup
	var mu sync.Mutex // guards f
	for _, m := range members {
		if m.ID == n.id.ID {
			continue
		}
		tasks.Go(func() {
			list, err := n.client(m.ID, m.Address).Followers(ctx)
			mu.Lock()
			defer mu.Unlock()
			f.complete = f.complete || err == nil
			for _, s := range list {
				f.heard[s.Node] = true
			}
			if err != nil && !errors.Is(err, context.Canceled) && m.Voter {
				n.log.Debug("it is not known who follows a server", "server", m.Node, "err", err)
			}
		})
	}
	tasks.Wait()
	f.unanswered = !f.complete
	return f
}

const (
	// enterPatience is how long a promotion waits for a follower to be a member of Raft
	// that has caught up.
	enterPatience = 45 * time.Second
	enterPoll     = 250 * time.Millisecond
)

// promoteFollower makes a follower a server: the state says that it is one, by which it
// gets a certificate for Raft; it is told; and when Raft has it and it has caught up, it
// may vote. Of two the leader makes voters together, where one more would be worse than
// none: who comes second waits for that. Called again it goes on.
func (n *Member) promoteFollower(ctx context.Context, c api.RaftChange) error {
	var m ipam.Node
	n.Store.View(func(s *ipam.State) { m, _ = s.Node(ipam.NodeID(c.Node)) })
	if m.ID == "" || m.Removed {
		return Outcome(raftstore.ErrNotMember)
	}
	if m.Role == ipam.RoleRouter {
		return api.Errorf(api.CodeDenied, "%s is an infrastructure router and has no part in Raft", m.Name).WithHint("`stellar node ls` shows the nodes")
	}
	if err := n.sendIntoRaft(ctx, m, c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, enterPatience)
	defer cancel()
	for {
		err := n.change(ctx, raftstore.Change{Op: raftstore.ChangePromote, Node: m.ID, Force: c.Force})
		switch {
		case errors.Is(err, raftstore.ErrNotMember), errors.Is(err, raftstore.ErrNotReady):
		case errors.Is(err, raftstore.ErrQuorum) && n.pairWaits():
		case errors.Is(err, raftstore.ErrQuorum):
			return api.Errorf(api.CodeConflict, "%s is a server now, but has no vote yet: %w", m.Name, err).
				WithHint("beside a single voter make another node a server, too, and the leader gives both a vote: stellar raft promote NAME; otherwise `stellar raft peers` shows who does not answer")
		default:
			return Outcome(err)
		}
		select {
		case <-ctx.Done():
			return Outcome(err)
		case <-time.After(enterPoll):
		}
	}
}

// sendIntoRaft makes a follower a server and tells it so. After an error its role is as before.
func (n *Member) sendIntoRaft(ctx context.Context, m ipam.Node, c api.RaftChange) error {
	if err := n.refuseHidden(m); err != nil {
		return err
	}
	to, err := n.Relay(ctx, m.ID, m.Address)
	if err != nil {
		return err
	}
	// The relay may have used a connection that the follower made. Raft cannot.
	dialling, cancel := context.WithTimeout(ctx, RelayPatience)
	defer cancel()
	if err := n.Port.ReachesAny(dialling, m.ID); err != nil {
		return api.Errorf(api.CodeConflict, "%s cannot be a server, because it cannot be dialled: %w", m.Name, err).WithHint(dialHint)
	}
	if err := n.setRole(ctx, m.ID, ipam.RoleServer); err != nil {
		return err
	}
	if _, err = to.PromotePeer(ctx, c); err != nil && m.Role != ipam.RoleServer {
		undoing, cancel := context.WithTimeout(context.WithoutCancel(ctx), RelayPatience)
		defer cancel()
		err = errors.Join(err, n.setRole(undoing, m.ID, m.Role))
	}
	return err
}

const dialHint = "choose another node, or forward the node-to-node port (TCP and UDP) to this one and set `advertise` in its configuration"

// refuseHidden refuses a vote for a node behind a NAT.
func (n *Member) refuseHidden(m ipam.Node) error {
	var facts ipam.Facts
	n.Store.View(func(s *ipam.State) { facts, _ = s.Facts(m.ID) })
	if facts.Hidden {
		return api.Errorf(api.CodeConflict, "%s cannot be a server, because it is behind a NAT and the other servers cannot dial it", m.Name).WithHint(dialHint)
	}
	return nil
}

// pairWaits reports whether Raft has a single voter and two servers or more without a
// vote: the leader makes them voters when they have been well for a while.
func (n *Member) pairWaits() bool {
	voters, waiting := 0, 0
	peers := n.Store.Peers()
	n.Store.View(func(s *ipam.State) {
		for _, o := range peers {
			m, _ := s.Node(o.ID)
			switch {
			case o.Voter:
				voters++
			case m.Role == ipam.RoleServer && !m.Removed:
				waiting++
			}
		}
	})
	return voters == 1 && waiting >= 2
}

// enterRaft gives a follower that was made a server its part in Raft: a certificate for
// it, and the way back of a node whose store is set aside (comeBack), for Raft sends it
// all that it needs. It returns before that has happened.
func (n *Member) enterRaft(ctx context.Context) error {
	s := n.Store.Stats()
	if s.Leader == "" {
		return n.notLeading("")
	}
	if n.Hidden() { // a server of an earlier version has not checked
		return api.Errorf(api.CodeConflict, "%s cannot be a server, because it is behind a NAT", n.id.Name).WithHint(dialHint)
	}
	id, _ := n.tls.Identity()
	csr, err := n.tls.Request(id)
	if err != nil {
		return err
	}
	chain, err := n.client(s.Leader, s.LeaderAddress).RenewCertificate(ctx, csr)
	if err != nil {
		return err
	}
	if err := n.tls.Install(chain[0], nil); err != nil {
		return err
	}
	if now, _ := n.tls.Identity(); !now.Raft || now.Role != pki.RoleServer {
		return api.Errorf(api.CodeConflict, "the certificate of %s does not allow it to speak Raft", n.id.Name).
			WithHint("run it on a server: stellar raft promote " + n.id.Name)
	}
	if _, err := n.beginReturn(promotedPrefix, s.Leader, s.LeaderAddress); err != nil {
		return err
	}
	n.log.Info("this node was made a server: it enters Raft")
	time.AfterFunc(enterPoll, n.StartAnew) // when the answer is on its way
	return nil
}
