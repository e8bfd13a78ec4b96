//go:build release

package integration

import (
	"testing"
	"time"
)

// TestFaultFollowersApart: a follower is cut off from its server, from the leader, from
// all; its server from the other servers; half of what it is sent is lost. Every node
// goes on giving addresses, alone or not.
func TestFaultFollowersApart(t *testing.T) {
	t.Parallel()
	const length = 4 * time.Second
	b := startFaults(t, 5, faultOptions{follow: 2})
	servers, follower := b.nodes[:3], b.nodes[3]
	b.load()
	for _, c := range []struct {
		name  string
		begin func(leader, server *node)
	}{
		{"from its server", func(_, server *node) { apart([]*node{follower}, []*node{server}) }},
		{"from the leader", func(leader, _ *node) { apart([]*node{follower}, []*node{leader}) }},
		{"from all", func(_, _ *node) { apart([]*node{follower}, append([]*node{b.nodes[4]}, servers...)) }},
		{"its server from the other servers", func(_, server *node) {
			var others []*node
			for _, n := range servers {
				if n != server {
					others = append(others, n)
				}
			}
			apart([]*node{server}, others)
		}},
		{"50% loss", func(_, _ *node) {
			for _, n := range servers {
				n.deaf(50, follower)
			}
			follower.deaf(50, servers...)
		}},
	} {
		leader, _ := leaderIn(t, servers, servers[0])
		server := follower.server(servers)
		since := b.hist.now()
		c.begin(leader, server)
		time.Sleep(length)
		b.awaitAcked("a follower apart "+c.name, since)
		b.heal()
		b.settled()
	}
	b.finish()
}
