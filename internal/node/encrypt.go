package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
)

// tunnelProbeTimeout is how long another member may take to probe its tunnels.
const tunnelProbeTimeout = 8 * time.Second

var _ server.TunnelProber = (*Node)(nil)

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
// When encrypt=always is turned on, unencrypted traffic stays allowed for a few seconds while the peers switch to the
// tunnel. If the agent stops during this grace period, runWays blocks that traffic at once, because nothing would block
// it while the agent is down.
func (p *parts) runWays(ctx context.Context) error {
	err := p.Ways.Run(ctx, p.Routes.Changed)
	if p.Ways.EndGrace() {
		err = errors.Join(err, p.blockPlain())
	}
	return err
}

// ProbeTunnels implements server.TunnelProber. All members probe at the same time, because a
// node behind a NAT has to start the handshake.
func (n *Node) ProbeTunnels(ctx context.Context, allNodes bool) (report api.TunnelReport, err error) {
	p, err := n.ready()
	if err != nil {
		return report, err
	}
	if !allNodes {
		return api.TunnelReport{Pairs: p.Ways.Probe(ctx)}, nil
	}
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
	return report, nil
}
