package integration

import (
	"context"
	"net"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx/wait"
)

// TestNetworkGrant: a grant opens a port of another network. Its revocation also silences a
// connection that is open, on which the server goes on sending. The same cluster then tests --allow-from.
func TestNetworkGrant(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2)
	a, b := nodes[0], nodes[1]
	for _, network := range []string{"front", "back"} {
		a.cli("network", "create", network)
		a.followed(network)
	}
	a.in("front", "opener")
	server := b.in("back", "server")
	var l net.Listener
	inside(t, b.pidOf("server"), func() (err error) { l, err = net.Listen("tcp4", ":5432"); return err })
	t.Cleanup(func() { _ = l.Close() })
	dial := func(timeout time.Duration) (c net.Conn, err error) {
		inside(t, a.pidOf("opener"), func() error {
			c, err = net.DialTimeout("tcp4", server.Address+":5432", timeout)
			return nil
		})
		if err == nil {
			t.Cleanup(func() { _ = c.Close() })
		}
		return c, err
	}
	change := func(do func(*client.Client, context.Context, api.NetworkGrant) (api.NetworkDetail, error)) {
		t.Helper()
		if _, err := do(a.client(), t.Context(), api.NetworkGrant{From: "front", To: "back", Port: "tcp/5432"}); err != nil {
			t.Fatal(err)
		}
		a.followed("back")
	}
	const silence = time.Second
	if _, err := dial(silence); err == nil {
		t.Fatal("the server is reached without a grant")
	}

	change((*client.Client).AllowNetwork)
	opened, err := dial(wait.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = accepted.Close() })
	arrives := func(timeout time.Duration) error {
		if _, err := accepted.Write([]byte{1}); err != nil {
			return err
		}
		if err := opened.SetReadDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
		_, err := opened.Read(make([]byte, 1))
		return err
	}
	if err := arrives(wait.Timeout); err != nil {
		t.Fatalf("nothing arrives over the connection: %v", err)
	}

	change((*client.Client).DenyNetwork)
	if arrives(silence) == nil {
		t.Error("the server is still heard after the revocation")
	}
	if _, err := dial(silence); err == nil {
		t.Error("the server is still reached after the revocation")
	}

	testAllowFrom(t, a, b)
}
