package diagnose

import (
	"context"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/network/dns/control"
)

// upstreamTimeout must be longer than the DNS server's own timeout for an upstream resolver.
const upstreamTimeout = 7 * time.Second

// collect runs check.Collect. Concurrently, it asks the DNS server to probe its upstream resolvers, and adds the
// results to the facts.
func collect(ctx context.Context, cfg config.Config, g check.Given) (check.Facts, error) {
	upstreams := make(chan []check.Upstream, 1)
	go func() { upstreams <- probeUpstreams(ctx, cfg) }()
	addDockerBridges(ctx, cfg, &g)
	f, err := check.Collect(ctx, g)
	f.Upstreams = <-upstreams
	return f, err
}

func probeUpstreams(ctx context.Context, cfg config.Config) (out []check.Upstream) {
	if !cfg.DNS.Enabled {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, upstreamTimeout)
	defer cancel()
	cl := control.NewClient(control.SocketOf(cfg.SocketPath()))
	defer cl.Close()
	list, _ := cl.ProbeUpstreams(ctx) // If the DNS server is down, the agent's status reports that.
	for _, u := range list {
		out = append(out, check.Upstream(u))
	}
	return out
}
