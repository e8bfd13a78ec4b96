package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
)

const (
	// tunnelProbeTimeout is how long another member may take to probe its tunnels.
	tunnelProbeTimeout = 8 * time.Second
	// adoptInterval is the time between two inspections of the setting encrypt.
	adoptInterval = 2 * time.Second
)

// blockPlain installs the rules that drop unencrypted packets to and from peers that must use the tunnel.
func (p *parts) blockPlain() error {
	return p.Ways.Enforce(func(only reach.TunnelOnly) error {
		var err error
		if only.Known { // Until the list is known, keep the list that the previous agent installed.
			err = p.Net.BlockPlainTo(only.To)
		}
		return errors.Join(err, p.Net.BlockPlainFrom(only.From))
	})
}

// runWays maintains the paths to the peers until ctx ends.
//
// When the setting encrypt forbids unencrypted traffic, that traffic stays allowed for a few seconds while the peers switch to the
// tunnel. If the agent stops during this grace period, runWays blocks that traffic at once, because nothing would block
// it while the agent is down.
func (p *parts) runWays(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return p.Ways.Run(ctx, p.Routes.Changed) })
	g.Go(func() error { return p.adoptEncryptDefault(ctx) })
	err := g.Wait()
	if p.Ways.EndGrace() {
		err = errors.Join(err, p.blockPlain())
	}
	return err
}

// adoptEncryptDefault stores encrypt=auto whenever reach.DefaultIsDue, because a restore can bring back a state without the
// setting. It acts only while this node leads, and runs until ctx ends.
func (p *parts) adoptEncryptDefault(ctx context.Context) error {
	for chans.Wait(ctx, chans.TickWithin(adoptInterval)) {
		isDue := false
		if p.Leads() {
			p.View(func(s *ipam.State) { isDue = reach.DefaultIsDue(s) })
		}
		if !isDue {
			continue
		}
		if _, err := p.ProposeOnce(ctx, ipam.SetEncrypt{Value: ipam.EncryptAuto, IfUnset: true}); err != nil {
			p.log.Debug("cannot store encrypt=auto, will retry", "err", err)
		}
	}
	return nil
}

// ProbeTunnels implements server.TunnelProber.
func (n *Node) ProbeTunnels(ctx context.Context, allNodes bool) (report api.TunnelReport, err error) {
	p, err := n.ready()
	if err != nil {
		return report, err
	}
	if !allNodes {
		return api.TunnelReport{Pairs: p.Ways.Probe(ctx)}, nil
	}
	return p.probeAllTunnels(ctx), nil
}

// probeAllTunnels has all members probe their tunnels at the same time, because a node behind a NAT has to start the
// handshake.
func (p *parts) probeAllTunnels(ctx context.Context) (report api.TunnelReport) {
	own := make(chan []api.TunnelProbe, 1)
	go func() { own <- p.Ways.Probe(ctx) }()
	answers := membership.AskPeers(ctx, p.Member, tunnelProbeTimeout, func(ctx context.Context, c *client.Client) (api.TunnelReport, error) {
		return c.ProbeTunnels(ctx, false)
	})
	results := <-own
	var stalled []api.TunnelProbe
	for _, a := range answers {
		results = append(results, a.Value.Pairs...)
		if a.Err == nil {
			continue
		}
		silent := api.SilentNode{Node: a.Node.Name, Error: "its agent does not answer"}
		if code := api.CodeOf(a.Err); code == api.CodeUnreachable || code == api.CodeTimeout {
			p.Store.View(func(s *ipam.State) { stalled = append(stalled, reach.PlainPairs(s, a.Node)...) })
		} else {
			silent.Error = a.Err.Error()
		}
		report.Silent = append(report.Silent, silent)
	}
	report.Pairs = reach.CutPairs(slices.Concat(reach.CutPairs(results), stalled))
	return report
}
