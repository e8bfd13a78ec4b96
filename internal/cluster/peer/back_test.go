package peer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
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

// TestBackAfterServerMoved: a hidden node that follows a restored server offers it connections,
// although it has not noticed the end of those that it offered at the former address.
func TestBackAfterServerMoved(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	server, follower := member(1), member(2)
	follower.Role, follower.Raft = pki.RoleNode, false
	former := start(t, Config{TLS: newStore(t, ca, server)}) // as silent as a machine that is off
	restored := start(t, Config{TLS: newStore(t, ca, server), Route: func(ipam.NodeID) Route { return Route{Hidden: true} }})
	hidden := start(t, Config{TLS: newStore(t, ca, follower)})
	for _, p := range []*Port{former, restored, hidden} {
		serveAll(p)
	}
	go echo(restored.Followers())

	var current atomic.Pointer[Port]
	current.Store(former)
	ctx, stop := context.WithCancel(t.Context())
	var offering sync.WaitGroup
	defer offering.Wait()
	defer stop()
	offering.Go(func() { hidden.Offer(ctx, server.Node, func() string { return current.Load().Advertise().String() }) })
	waitFor(t, "the former server has all offered connections", func() bool {
		former.back.mu.Lock()
		defer former.back.mu.Unlock()
		return len(former.back.conns[follower.Node]) == spares
	})

	current.Store(restored)
	before := time.Now()
	following := must(hidden.Followers().Dial(RaftAddress(server.Node, restored.Advertise().String()), 0))
	defer following.Close()
	ask := func() error { _, err := get(restored.HTTPClient(follower.Node), "127.0.0.1:1"); return err }
	// The first request waits for an offer. It fails only if this machine has stalled for longer.
	if err := ask(); err != nil && time.Since(before) < refillTimeout {
		t.Errorf("the server did not wait for the follower's connection: %v", err)
	}
	waitFor(t, "the hidden node answers the restored server", func() bool { return ask() == nil })
}

// TestBackDuringDial starts a dial before the hidden node has offered a connection, as happens just after a join. The
// node's address is silent, so the dial must switch to the offered connection.
func TestBackDuringDial(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	follower := member(2)
	follower.Role, follower.Raft = pki.RoleNode, false
	server := start(t, Config{TLS: newStore(t, ca, member(1))})
	hidden := start(t, Config{TLS: newStore(t, ca, follower)})
	serveAll(server)
	serveAll(hidden)
	silent := must(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()

	answered := make(chan error, 1)
	go func() {
		_, err := get(server.HTTPClient(follower.Node), silent.Addr().String())
		answered <- err
	}()
	pending := must(silent.Accept())
	defer pending.Close()

	ctx, stop := context.WithCancel(t.Context())
	var offering sync.WaitGroup
	defer offering.Wait()
	defer stop()
	offering.Go(func() { hidden.Offer(ctx, member(1).Node, func() string { return server.Advertise().String() }) })
	if err := <-answered; err != nil {
		t.Errorf("the dial has ignored the offered connection: %v", err)
	}
}
