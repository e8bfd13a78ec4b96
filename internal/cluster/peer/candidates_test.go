package peer

import (
	"context"
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

const closedPort = "127.0.0.1:1"

func newBook(t *testing.T) *candidates.Book {
	return must(candidates.OpenBook(filepath.Join(t.TempDir(), "book")))
}

// TestDialCandidates: a dial passes a closed port and another node, and remembers where the right
// certificate was. Both sides learn the other's addresses, and a name is resolved at each dial.
func TestDialCandidates(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	serverID, serverBook, book := member(1).Node, newBook(t), newBook(t)
	var dialled, named atomic.Value
	cfg := Config{
		TLS: newStore(t, ca, member(1)), Candidates: serverBook, Own: func() []string { return []string{"server.example:9640"} },
		OnDialled: func(at netip.AddrPort) { dialled.Store(at) },
	}
	server, other := start(t, cfg), start(t, Config{TLS: newStore(t, ca, member(2))})
	serveAll(server)
	serveAll(other)
	client := start(t, Config{
		TLS: newStore(t, ca, member(3)), Candidates: book, Own: func() []string { return []string{"127.0.0.2:1"} },
		Route: func(ipam.NodeID) Route { return Route{Listed: []string{other.Addr().String()}} },
		Resolve: func(context.Context, string) ([]netip.AddrPort, error) {
			return []netip.AddrPort{other.Advertise(), named.Load().(netip.AddrPort)}, nil
		},
	})
	named.Store(netip.MustParseAddrPort(closedPort))
	dial := func() error {
		c, err := client.dial(t.Context(), closedPort, Raft, serverID)
		if err != nil {
			return err
		}
		defer c.Close()
		return exchange(c)
	}
	book.Observed(serverID, other.Advertise())
	if err := dial(); !errors.Is(err, ErrWrongNode) {
		t.Fatalf("without a candidate that works: %v", err)
	}
	if got := book.List(serverID, nil); len(got) > 0 {
		t.Errorf("another node's address stays a candidate: %q", got)
	}
	book.Typed(serverID, server.Addr().String(), true)
	if err := dial(); err != nil {
		t.Fatal(err)
	}
	if got, want := book.List(serverID, nil), "server.example:9640"; !slices.Contains(got, want) || !slices.Contains(got, server.Addr().String()) {
		t.Errorf("the server's candidates: %q", got)
	}
	if got := serverBook.List(member(3).Node, nil); !slices.Equal(got, []string{"127.0.0.2:1", closedPort}) {
		t.Errorf("the client's own and observed addresses: %q", got)
	}
	if got := dialled.Load(); got != server.Advertise() {
		t.Errorf("the server was told that it is at %v", got)
	}
	if err := client.Reaches(t.Context(), serverID, closedPort); err == nil {
		t.Error("Reaches has tried another address")
	}

	moved := start(t, cfg)
	serveAll(moved)
	server.Close()
	named.Store(moved.Advertise())
	if err := dial(); err != nil {
		t.Errorf("after the name has changed: %v", err)
	}
}

// TestRelay: a hidden node is reached through a server, sees the caller's own certificate and can
// refuse it. The server's Raft reaches it too.
func TestRelay(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	node := func(n int) pki.Identity {
		id := member(n)
		id.Role = pki.RoleNode
		return id
	}
	serverID, hiddenID, nearID := member(1).Node, member(2).Node, member(5).Node
	near := start(t, Config{TLS: newStore(t, ca, node(5))}) // only the server can dial it
	server := start(t, Config{TLS: newStore(t, ca, member(1)), Route: func(id ipam.NodeID) Route {
		return Route{Listed: []string{near.Addr().String()}, Hidden: id == hiddenID}
	}})
	hidden := start(t, Config{TLS: newStore(t, ca, node(2)), Admit: func(p Peer) error {
		if p.Node == member(4).Node {
			return ipam.ErrNodeRemoved
		}
		return nil
	}})
	for _, p := range []*Port{near, server, hidden} {
		serveAll(p)
	}
	caller := func(n int, relay *Port, relayID ipam.NodeID) *Port {
		return start(t, Config{TLS: newStore(t, ca, node(n)), Route: func(id ipam.NodeID) Route {
			if id == relayID {
				return Route{Listed: []string{relay.Addr().String()}}
			}
			return Route{Relays: []ipam.NodeID{relayID}, Hidden: true}
		}})
	}
	home := caller(3, server, serverID)
	if _, err := get(home.HTTPClient(hiddenID), closedPort); err == nil || errors.Is(err, ErrRefused) {
		t.Errorf("before the node has connected: %v", err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var offering sync.WaitGroup
	defer offering.Wait()
	defer stop()
	offering.Go(func() { hidden.Offer(ctx, serverID, func() string { return server.Addr().String() }) })

	for _, id := range []ipam.NodeID{hiddenID, nearID} {
		waitFor(t, "the node answers the caller", func() bool {
			answer, _ := get(home.HTTPClient(id), closedPort)
			return answer == "hello node-3"
		})
	}
	removed := caller(4, server, serverID)
	waitFor(t, "the hidden node refuses a caller", func() bool {
		_, err := get(removed.HTTPClient(hiddenID), closedPort)
		return errors.Is(err, ipam.ErrNodeRemoved)
	})
	if answer, err := get(home.HTTPClient(member(6).Node), closedPort); err == nil {
		t.Errorf("the relay has led to another node: %s", answer)
	}
	if answer, err := get(caller(7, near, nearID).HTTPClient(serverID), closedPort); err == nil {
		t.Errorf("a node that is no server has relayed: %s", answer)
	}
	waitFor(t, "Raft reaches the hidden node", func() bool {
		c, err := server.dial(t.Context(), closedPort, Raft, hiddenID)
		if err != nil {
			return false
		}
		defer c.Close()
		return exchange(c) == nil
	})
}
