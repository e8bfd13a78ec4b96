package integration

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
)

// leaderIn returns the node of nodes that leads, as at says, and the others.
func leaderIn(t testing.TB, nodes []*node, at *node) (leader *node, others []*node) {
	t.Helper()
	at.eventually("a leader", func() error {
		leader, others = nil, nil
		var s api.RaftStats
		if err := at.ask(func(ctx context.Context, c *client.Client) (err error) {
			s, err = c.RaftStats(ctx)
			return err
		}); err != nil {
			return err
		}
		for _, n := range nodes {
			if n.name == s.Leader {
				leader = n
			} else {
				others = append(others, n)
			}
		}
		if leader == nil {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	return leader, others
}

// awaitVoters waits until all of nodes vote and answer, as at says.
func awaitVoters(t testing.TB, nodes []*node) {
	t.Helper()
	nodes[0].eventually("all nodes vote", func() error {
		leader, _ := leaderIn(t, nodes, nodes[0])
		var peers []api.RaftPeer
		if err := leader.ask(func(ctx context.Context, c *client.Client) (err error) {
			peers, err = c.RaftPeers(ctx)
			return err
		}); err != nil {
			return err
		}
		voters := 0
		for _, p := range peers {
			if p.Voter && (p.State == "leader" || p.State == "follower") {
				voters++
			}
		}
		if voters != len(nodes) {
			return fmt.Errorf("%+v", peers)
		}
		return nil
	})
}

// allVote waits until three of nodes vote, as they come to by themselves, and promotes
// the others: whichever three it was, for all joined within moments.
func allVote(t testing.TB, nodes []*node) {
	t.Helper()
	awaitVoters(t, nodes[:min(3, len(nodes))])
	if len(nodes) > 3 {
		for _, n := range nodes {
			nodes[0].cli("raft", "promote", n.name)
		}
	}
	awaitVoters(t, nodes)
}

var lastUnique atomic.Int64

// unique is a container's name that no other has.
func unique(prefix string) string {
	return fmt.Sprintf("%s-%d-%d", prefix, lastUnique.Add(1), time.Now().UnixNano()%1e6)
}

// committed starts a container and returns how long it was from since until its
// lease was replicated. Making the container counts.
func (n *node) committed(since time.Time, id string) time.Duration {
	n.t.Helper()
	n.runContainer(testx.Run{ID: id, Labels: networked()})
	n.replicated(id)
	return time.Since(since)
}

// replicated waits until the container is attached and its lease replicated, and
// returns its address.
func (n *node) replicated(id string) (address string) {
	n.t.Helper()
	n.eventually("the lease of "+id+" is replicated", func() error {
		var e api.EndpointDetail
		if err := n.ask(func(ctx context.Context, c *client.Client) (err error) {
			e, err = c.Endpoint(ctx, api.EndpointRef{Container: id})
			return err
		}); err != nil {
			return err
		}
		// The list may say provisional for longer: it is brought up to date with
		// the next look at the container.
		if e.State != "attached" && e.State != "provisional" || e.Provisional {
			return fmt.Errorf("%+v", e)
		}
		address = e.Address.String()
		return nil
	})
	return address
}
