package membership

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// askedAtOnce bounds how many nodes are asked at the same time.
const askedAtOnce = 32

// Moved reports whether Raft lists this node at an address that it no longer has.
func (n *Member) Moved() bool {
	listed := n.RaftPeer(n.id.ID)
	hasAddress := n.Port != nil && n.Advertised().IsValid()
	return hasAddress && listed.ID != "" && listed.Address != n.RaftAddress()
}

// EachPeer calls fn concurrently for all other nodes, and waits for the calls to return. It skips routers, because they
// accept no requests.
func (n *Member) EachPeer(fn func(ipam.Node)) {
	var tasks sync.WaitGroup
	turns := make(chan struct{}, askedAtOnce)
	for _, m := range n.otherNodes() {
		tasks.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			fn(m)
		})
	}
	tasks.Wait()
}

// UnnamedVoters returns the other Raft voters that have no record in this node's replica. It uses their short IDs as
// names. Records can be missing when a server starts without a leader, because the server has not applied its log yet.
func (n *Member) UnnamedVoters() (voters []ipam.Node) {
	for _, other := range n.Store.Peers() {
		if other.Voter && other.Node == "" && other.ID != n.id.ID {
			voters = append(voters, ipam.Node{ID: other.ID, Name: other.ID.Short(), Address: peer.HostPort(other.Address), Role: ipam.RoleServer})
		}
	}
	return voters
}

// Peers gives AskPeers access to the other members. Member implements it.
type Peers interface {
	EachPeer(fn func(ipam.Node))
	Relay(ctx context.Context, id ipam.NodeID, address string) (*client.Client, error)
}

// Answer holds one member's reply or error.
type Answer[T any] struct {
	Node  ipam.Node
	Value T
	Err   error
}

// AskPeers calls ask concurrently for all other members, and returns the answers sorted by node name. The timeout
// applies to each node separately.
func AskPeers[T any](ctx context.Context, p Peers, timeout time.Duration, ask func(context.Context, *client.Client) (T, error)) (all []Answer[T]) {
	var mu sync.Mutex // guards all
	p.EachPeer(func(m ipam.Node) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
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

// otherNodes returns the other members in the replica, without routers.
func (n *Member) otherNodes() (out []ipam.Node) {
	n.Store.View(func(s *ipam.State) {
		for m := range s.Nodes() {
			if !m.Removed && m.ID != n.id.ID && m.Role != ipam.RoleRouter {
				out = append(out, m)
			}
		}
	})
	return out
}

// Others returns the addresses of the other nodes, keyed by node ID. It reads both the replica and Raft's
// configuration. The configuration is available even before any log entry has been applied.
func (n *Member) Others() map[ipam.NodeID]string {
	out := map[ipam.NodeID]string{}
	for _, other := range n.Store.Peers() {
		out[other.ID] = other.Address
	}
	for _, m := range n.otherNodes() {
		if m.Address != "" {
			out[m.ID] = m.Address
		}
	}
	delete(out, n.id.ID)
	return out
}

// BehindNAT reports whether the servers cannot dial a node.
func (n *Member) BehindNAT(id ipam.NodeID) bool {
	var facts ipam.Facts
	n.Store.View(func(s *ipam.State) { facts, _ = s.Facts(id) })
	return facts.Hidden
}
