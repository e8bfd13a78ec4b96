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
)

// TestNetworkTimes: what an operator says holds soon. A new network is usable on all nodes
// within 200 ms; what is granted is reached, and what is revoked is silent, within 500 ms, also
// when a server goes on sending over a connection that stands.
func TestNetworkTimes(t *testing.T) {
	const rounds = 50
	nodes := startCluster(t, 3)
	a := nodes[0]
	change := func(do func(context.Context, *client.Client) (api.NetworkDetail, error)) time.Duration {
		t.Helper()
		var d api.NetworkDetail
		began := time.Now()
		err := a.ask(func(ctx context.Context, c *client.Client) (err error) { d, err = do(ctx, c); return err })
		took := time.Since(began)
		if err != nil || len(d.Late()) > 0 {
			t.Fatalf("%v, late: %v", err, d.Members)
		}
		return took
	}
	var created []time.Duration
	for i := range rounds {
		created = append(created, change(func(ctx context.Context, c *client.Client) (api.NetworkDetail, error) {
			return c.CreateNetwork(ctx, api.NetworkSpec{Name: fmt.Sprint("n", i)})
		}))
	}
	notAbove(t, "created → in force on all nodes", created, 200*time.Millisecond)

	nodes[1].in("n0", "opener")
	server := nodes[2].in("n1", "server")
	var l net.Listener
	inside(t, nodes[2].pidOf("server"), func() (err error) { l, err = net.Listen("tcp4", ":5432"); return err })
	t.Cleanup(func() { l.Close() })
	go stream(l)
	dial := func() (c net.Conn, err error) {
		inside(t, nodes[1].pidOf("opener"), func() error {
			c, err = net.DialTimeout("tcp4", server.Address+":5432", 50*time.Millisecond)
			return nil
		})
		return c, err
	}
	grant := api.NetworkGrant{From: "n0", To: "n1", Port: "tcp/5432"}
	var reached, silent []time.Duration
	for range 10 {
		if c, err := dial(); err == nil {
			c.Close()
			t.Fatal("it is reached without a grant")
		}
		began := time.Now()
		change(func(ctx context.Context, c *client.Client) (api.NetworkDetail, error) {
			return c.AllowNetwork(ctx, grant)
		})
		c, err := dial()
		for ; err != nil && time.Since(began) < 5*time.Second; c, err = dial() {
		}
		if err != nil {
			t.Fatal(err)
		}
		reached = append(reached, time.Since(began))
		var last atomic.Int64
		done := make(chan struct{})
		go func() {
			defer close(done)
			b := make([]byte, 64)
			for {
				if _, err := c.Read(b); err != nil {
					return
				}
				last.Store(time.Now().UnixNano())
			}
		}()
		time.Sleep(200 * time.Millisecond)
		if last.Load() == 0 {
			t.Fatal("nothing comes over the connection")
		}
		began = time.Now()
		change(func(ctx context.Context, c *client.Client) (api.NetworkDetail, error) {
			return c.DenyNetwork(ctx, grant)
		})
		time.Sleep(time.Second)
		silent = append(silent, max(0, time.Unix(0, last.Load()).Sub(began)))
		if time.Since(time.Unix(0, last.Load())) < 500*time.Millisecond {
			t.Error("the server is still heard")
		}
		c.Close()
		<-done
	}
	notAbove(t, "granted → reached", reached, 500*time.Millisecond)
	notAbove(t, "revoked → silent", silent, 500*time.Millisecond)
}

// stream sends to whoever calls, for as long as that takes it.
func stream(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			for {
				if _, err := io.WriteString(c, "x"); err != nil {
					return
				}
				time.Sleep(time.Millisecond)
			}
		}()
	}
}

// notAbove logs the median and the worst but one in a hundred, which must not be above the bar.
func notAbove(t *testing.T, what string, times []time.Duration, bar time.Duration) {
	t.Helper()
	slices.Sort(times)
	p50, p99 := times[len(times)/2], times[(len(times)*99-1)/100]
	t.Logf("%s: p50 %s, p99 %s of %d", what, p50.Round(time.Millisecond), p99.Round(time.Millisecond), len(times))
	if p99 > bar {
		t.Errorf("%s: p99 %s, bar %s", what, p99, bar)
	}
}
