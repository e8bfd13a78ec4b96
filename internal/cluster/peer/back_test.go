package peer

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"testing"

	"stellar.io/stellar/internal/cluster/pki"
)

// TestBack: a node that cannot be called is asked over connections that it made, by several
// at once, again after one has ended, and sees who asks.
func TestBack(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	follower := member(2)
	follower.Role, follower.Raft = pki.RoleNode, false
	server := start(t, Config{TLS: newStore(t, ca, member(1))})
	hidden := start(t, Config{TLS: newStore(t, ca, follower), Advertise: netip.MustParseAddrPort("127.0.0.1:1")})
	serveAll(server)
	serveAll(hidden)
	ctx, stop := context.WithCancel(t.Context())
	var offering sync.WaitGroup
	offering.Go(func() { hidden.Offer(ctx, member(1).Node, func() string { return server.Advertise().String() }) })
	ask := func() (string, error) { return get(server.HTTPClient(member(2).Node), "127.0.0.1:1") }
	waitFor(t, "the hidden node answers", func() bool {
		answer, err := ask()
		return err == nil && answer != ""
	})
	server.HTTPClient(member(2).Node).CloseIdleConnections()
	waitFor(t, "it answers over the next connection", func() bool { _, err := ask(); return err == nil })
	server.DropNode(member(2).Node)
	waitFor(t, "it comes back by itself", func() bool { _, err := ask(); return err == nil })
	// The hidden node closes its own connections, as after a restore.
	waitFor(t, "it has replaced its connections", func() bool {
		server.back.mu.Lock()
		defer server.back.mu.Unlock()
		open := slices.DeleteFunc(slices.Clone(server.back.conns[member(2).Node]), func(c *conn) bool { return c.killed.Load() })
		return len(open) == spares
	})
	for range spares + 1 {
		hidden.DropNode(member(1).Node)
		waitFor(t, "it offers new connections", func() bool { _, err := ask(); return err == nil })
	}
	stop()
	offering.Wait()
	if err := server.Reaches(t.Context(), member(2).Node, "127.0.0.1:1"); err == nil {
		t.Error("a closed port answers")
	}
}
