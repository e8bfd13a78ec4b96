package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// askedAtOnce bounds how many nodes are asked at the same time.
const askedAtOnce = 32

// leaderPatience is how long a list waits for the leader's view of its peers.
const leaderPatience = time.Second

// raftPeers returns the members of Raft as their leader sees them, who alone hears
// from all. Without its answer, once and in time, it is what this node knows itself.
func (n *Member) raftPeers(ctx context.Context) []api.RaftPeer {
	var own []api.RaftPeer
	for _, other := range n.Store.Peers() {
		own = append(own, describePeer(other))
	}
	s := n.Store.Stats()
	if _, forwarded := server.Forwarded(ctx); forwarded || n.Port == nil || s.Leader == "" || s.State == "leader" {
		return own
	}
	ctx, cancel := context.WithTimeout(ctx, leaderPatience)
	defer cancel()
	all, err := n.RelayTo(ctx, s.Leader, s.LeaderAddress).RaftPeers(ctx)
	if err != nil || len(all) == 0 {
		return own
	}
	for i := range all {
		for _, o := range own {
			if all[i].ID == o.ID && o.CommitIndex > 0 { // each knows its own best
				all[i].State, all[i].CommitIndex = o.State, o.CommitIndex
			}
		}
	}
	return all
}

// moved reports whether the others know this node by an address that it no longer has.
func (n *Member) moved() bool {
	now := n.advertised()
	if n.Port == nil || !now.IsValid() {
		return false
	}
	for _, other := range n.Store.Peers() {
		if other.ID == n.id.ID {
			return other.Address != peer.RaftAddress(n.id.ID, now.String())
		}
	}
	return false
}

// announce tells another node where this one is. Only the leader can write it down; any
// other takes it for where Raft finds this node, which may be what an election waits for.
// What the others have is not known here: an address that came and went again may have
// reached them alone.
func (n *Member) announce(ctx context.Context, to *peerapi.Client) {
	m := n.member()
	if m.Address == "" {
		return
	}
	if err := to.Announce(ctx, peerapi.Announcement{Address: m.Address, Version: string(m.Version)}); err != nil {
		n.log.Debug("the address was not written down", "err", err)
		return
	}
	if n.moved() {
		n.log.Info("announced the new address", "address", m.Address)
	}
}

// inUse refuses the removal of a node whose addresses are held.
func (n *Member) inUse(id ipam.NodeID) (err error) {
	n.Store.View(func(s *ipam.State) {
		for sub := range s.SubnetsOf(id) {
			if used := s.UsedByContainers(sub.SubnetKey); sub.State == ipam.Held && used > 0 {
				err = fmt.Errorf("%d leases in %s: %w", used, sub.Prefix, ipam.ErrNodeInUse)
			}
		}
	})
	return err
}

func (n *Member) peerOf(id ipam.NodeID) raftstore.Peer {
	for _, other := range n.Store.Peers() {
		if other.ID == id {
			return other
		}
	}
	return raftstore.Peer{}
}

// EachPeer calls fn for all other nodes, several at once, and returns when all have
// returned. Routers answer nobody.
func (n *Member) EachPeer(fn func(ipam.Node)) {
	var members []ipam.Node
	n.Store.View(func(s *ipam.State) {
		for m := range s.Nodes() {
			if !m.Removed && m.ID != n.id.ID && m.Role != ipam.RoleRouter {
				members = append(members, m)
			}
		}
	})
	var tasks sync.WaitGroup
	turns := make(chan struct{}, askedAtOnce)
	for _, m := range members {
		tasks.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			fn(m)
		})
	}
	tasks.Wait()
}

// Peers are the other members, as AskPeers needs them: see Member.
type Peers interface {
	EachPeer(fn func(ipam.Node))
	Relay(ctx context.Context, id ipam.NodeID, address string) (*client.Client, error)
}

// Answer is what another member has said, or why it has not.
type Answer[T any] struct {
	Node  ipam.Node
	Value T
	Err   error
}

// AskPeers passes a question on to all other members, several at once, and returns their
// answers by the names of the nodes. None is waited for longer than patience.
func AskPeers[T any](ctx context.Context, p Peers, patience time.Duration, ask func(context.Context, *client.Client) (T, error)) (all []Answer[T]) {
	var mu sync.Mutex // guards all
	p.EachPeer(func(m ipam.Node) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		a := Answer[T]{Node: m}
		var c *client.Client
		if c, a.Err = p.Relay(ctx, m.ID, m.Address); a.Err == nil {
			a.Value, a.Err = ask(ctx, c)
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, a)
	})
	slices.SortFunc(all, func(a, b Answer[T]) int { return strings.Compare(a.Node.Name, b.Node.Name) })
	return all
}
