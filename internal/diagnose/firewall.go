package diagnose

import (
	"context"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/ipam"
)

// addDockerBridges fills in the bridges for which dockerd has written firewall rules. It does nothing if the agent
// ignores Docker.
func addDockerBridges(ctx context.Context, cfg config.Config, g *check.Given) {
	if slices.Contains(cfg.Containerd.IgnoreNamespaces, dockerstate.Namespace) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	dockerd := dockerstate.NewAPI(cfg.Docker.Address)
	bridges, err := dockerd.FilteredBridges(ctx)
	if len(bridges) > 0 {
		g.Docker.Major = dockerd.MajorVersion(ctx)
	}
	if err != nil {
		g.Doubts = append(g.Doubts, "Docker's firewall rules: "+err.Error())
	}
	for _, b := range bridges {
		g.Docker.Bridges = append(g.Docker.Bridges, firewall.DockerBridge(b))
	}
}

// withOwnFirewall refines the finding about a silent tunnel with the rules of this host's firewall. It returns
// any other finding unchanged.
func (b *Backend) withOwnFirewall(ctx context.Context, p *parts, silent cause.Finding) cause.Finding {
	if silent.Code != cause.UDPFiltered {
		return silent
	}
	wants := p.Routes.Wants()
	var peers map[string]check.Peer
	p.View(func(s *ipam.State) { peers = peersOf(s, b.id.ID, wants) })
	peer, known := peers[silent.Subject]
	if !known {
		return silent
	}
	peer.From = p.Ways.Endpoints()[peer.Name].Addr()
	g := check.Given{Facts: check.Facts{Peers: []check.Peer{peer}, Tunnels: []cause.Finding{silent}}, Callers: p.Ways.Callers}
	b.knownPorts(p, &g.Facts)
	return check.ExplainTunnel(ctx, g)
}
