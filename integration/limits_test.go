//go:build release

package integration

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/ipam"
)

// fill adds rows 0 to limit-1 concurrently, and expects the next one to be refused.
func (n *node) fill(what string, limit, workers int, add func(ctx context.Context, c *client.Client, i int) error) {
	n.t.Helper()
	begin := time.Now()
	row := func(i int) error {
		return n.ask(func(ctx context.Context, c *client.Client) error { return add(ctx, c, i) })
	}
	g, ctx := errgroup.WithContext(context.Background())
	g.SetLimit(workers)
	for i := 0; i < limit && ctx.Err() == nil; i++ {
		g.Go(func() error { return row(i) })
	}
	if err := g.Wait(); err != nil {
		n.t.Fatalf("%s: %v\n%s", what, err, n.tail())
	}
	n.t.Logf("%d %s: %s", limit, what, time.Since(begin))
	if err := row(limit); api.CodeOf(err) != api.CodeExhausted || !strings.Contains(err.Error(), "too many "+what) {
		n.t.Fatalf("past the limit of %s: %v", what, err)
	}
}

// TestAtLimits fills the tables of one node at the same time. Containers of the default network
// and of the last one attach, are isolated and resolve names, also after a restart.
func TestAtLimits(t *testing.T) {
	t.Parallel()
	n := newSiteNode(t, testx.NewSites(t, 1), 0, nodeOptions{})
	form([]*node{n})
	network := func(i int) string { return fmt.Sprint("n", i) }
	last := network(ipam.MaxNetworks - 1)
	n.fill("networks", ipam.MaxNetworks, 16, func(ctx context.Context, c *client.Client, i int) error {
		_, err := c.CreateNetwork(ctx, api.NetworkSpec{Name: network(i)})
		return err
	})
	n.fill("grants", ipam.MaxGrants, 200, func(ctx context.Context, c *client.Client, i int) error {
		from := i % ipam.MaxNetworks
		_, err := c.AllowNetwork(ctx, api.NetworkGrant{From: network(from), To: network((from + 1 + i/ipam.MaxNetworks) % ipam.MaxNetworks)})
		return err
	})
	n.fill("clients", ipam.MaxClients, 8, func(ctx context.Context, c *client.Client, i int) error {
		name := fmt.Sprint("c", i)
		_, err := c.AddClient(ctx, api.ClientSpec{Name: name, Key: sha256.Sum256([]byte(name)), Via: n.name})
		return err
	})
	n.fill("DNS records", ipam.MaxRecords, 8, func(ctx context.Context, c *client.Client, i int) error {
		_, err := c.ChangeSetting(ctx, api.Setting{Key: fmt.Sprint(api.SettingName, "r", i), Value: "192.0.2.7"})
		return err
	})
	n.fill("reservations", ipam.MaxReservations, 16, func(ctx context.Context, c *client.Client, i int) error {
		return c.Reserve(ctx, api.Reservation{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{172, 20, byte(i >> 8), byte(i)}), 32), Reason: "test"})
	})
	works := func(round string) {
		t.Helper()
		begin := time.Now()
		plain := n.start("plain" + round)
		n.in(last, "last"+round)
		t.Logf("two containers: %s", time.Since(begin))
		n.reaches("last"+round, n.in(network(0), "granted"+round).Address)
		n.cannot("last"+round, plain.Address)
		n.cannot("last"+round, n.in(network(500), "apart"+round).Address)
		n.eventually("the last record resolves", func() error {
			got, err := n.asker("plain" + round).ask(fmt.Sprint("r", ipam.MaxRecords-1, ".stellar.internal"))
			if err == nil && !slices.Equal(got, []string{"192.0.2.7"}) {
				err = fmt.Errorf("it is %v", got)
			}
			return err
		})
	}
	works("1")
	for _, list := range [][]string{{"network", "ls"}, {"network", "grants"}, {"client", "ls"}, {"dns", "ls"}, {"status"}, {"check"}, {"raft", "snapshot", "save", t.TempDir() + "/snapshot"}} {
		begin := time.Now()
		n.cli(list...)
		t.Logf("%s: %s", list[:min(2, len(list))], time.Since(begin))
	}
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	n.startAgent()
	n.awaitReady()
	t.Logf("restart: %s", time.Since(begin))
	works("2")
	begin = time.Now()
	n.cli("network", "rm", network(1), "--yes")
	n.cli("network", "create", "another")
	n.in("another", "another")
	t.Logf("replacing a network: %s", time.Since(begin))
}
