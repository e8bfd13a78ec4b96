//go:build release

package integration

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx/bench"
	"stellar.io/stellar/internal/testx/wait"
)

// BenchmarkNetworkChanges measures how soon a new network, a grant and its revocation are in
// force, also when a server goes on sending over an open connection.
func BenchmarkNetworkChanges(b *testing.B) {
	const rounds = 50
	nodes := startCluster(b, 3)
	a := nodes[0]
	change := func(do func(context.Context, *client.Client) (api.NetworkDetail, error)) time.Duration {
		b.Helper()
		var d api.NetworkDetail
		began := time.Now()
		err := a.ask(func(ctx context.Context, c *client.Client) (err error) { d, err = do(ctx, c); return err })
		took := time.Since(began)
		if err != nil || len(d.Late()) > 0 {
			b.Fatalf("%v, late: %v", err, d.Members)
		}
		return took
	}
	var created []time.Duration
	for i := range rounds {
		created = append(created, change(func(ctx context.Context, c *client.Client) (api.NetworkDetail, error) {
			return c.CreateNetwork(ctx, api.NetworkSpec{Name: fmt.Sprint("n", i)})
		}))
	}
	bench.Time(b, fmt.Sprintf("created → in force on all nodes, slowest of %d", len(created)), slices.Max(created))

	nodes[1].in("n0", "opener")
	server := nodes[2].in("n1", "server")
	var l net.Listener
	inside(b, nodes[2].pidOf("server"), func() (err error) { l, err = net.Listen("tcp4", ":5432"); return err })
	b.Cleanup(func() { _ = l.Close() })
	go stream(l)
	dial := func() (c net.Conn, err error) {
		inside(b, nodes[1].pidOf("opener"), func() error {
			c, err = net.DialTimeout("tcp4", server.Address+":5432", 50*time.Millisecond)
			return nil
		})
		return c, err
	}
	grant := api.NetworkGrant{From: "n0", To: "n1", Port: "tcp/5432"}
	var reached, silent []time.Duration
	for range 10 {
		if c, err := dial(); err == nil {
			_ = c.Close()
			b.Fatal("it is reached without a grant")
		}
		began := time.Now()
		change(func(ctx context.Context, c *client.Client) (api.NetworkDetail, error) {
			return c.AllowNetwork(ctx, grant)
		})
		c, err := dial()
		for ; err != nil && time.Since(began) < wait.Timeout; c, err = dial() {
		}
		if err != nil {
			b.Fatal(err)
		}
		reached = append(reached, time.Since(began))
		var last atomic.Int64
		done := make(chan struct{})
		go func() {
			defer close(done)
			buf := make([]byte, 64)
			for {
				if _, err := c.Read(buf); err != nil {
					return
				}
				last.Store(time.Now().UnixNano())
			}
		}()
		time.Sleep(200 * time.Millisecond)
		if last.Load() == 0 {
			b.Fatal("nothing comes over the connection")
		}
		began = time.Now()
		change(func(ctx context.Context, c *client.Client) (api.NetworkDetail, error) {
			return c.DenyNetwork(ctx, grant)
		})
		time.Sleep(time.Second)
		silent = append(silent, max(0, time.Unix(0, last.Load()).Sub(began)))
		if time.Since(time.Unix(0, last.Load())) < 500*time.Millisecond {
			b.Error("the server is still heard")
		}
		_ = c.Close()
		<-done
	}
	bench.Time(b, fmt.Sprintf("granted → reached, slowest of %d", len(reached)), slices.Max(reached))
	bench.Time(b, fmt.Sprintf("revoked → silent, slowest of %d", len(silent)), slices.Max(silent))
}

// stream sends to whoever calls, for as long as that takes it.
func stream(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = c.Close() }()
			for {
				if _, err := io.WriteString(c, "x"); err != nil {
					return
				}
				time.Sleep(time.Millisecond)
			}
		}()
	}
}

// BenchmarkManyNodesNetworks: eight changes on eight hosts each stand for one change on 64 hosts.
func BenchmarkManyNodesNetworks(b *testing.B) {
	const rounds = 30
	m := newManyWithHosts(b)
	var slowest time.Duration
	for range rounds * manyNetworkNodes / manyNetworkHosts {
		slowest = max(slowest, m.createAndRemoveNetwork())
	}
	bench.Time(b, fmt.Sprintf("created → in force on 64 nodes, slowest of %d", rounds), slowest)
}
