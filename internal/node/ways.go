package node

import (
	"context"
	"errors"
	"net/netip"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes/tunnel"
)

// reachCluster is what reach needs of this node's membership.
type reachCluster struct{ *cluster.Member }

func (c reachCluster) ProveLink(ctx context.Context, m ipam.Node, at netip.Addr, nonce [16]byte) (int, error) {
	return c.AskLink(ctx, m, at, nonce)
}

func (c reachCluster) RoutesTo(ctx context.Context, id ipam.NodeID, at netip.AddrPort, name string) ([]api.Route, error) {
	if c.Port == nil {
		return nil, errors.New("this node has no address that other nodes can dial")
	}
	return c.RelayTo(ctx, id, at.String()).RoutesTo(ctx, name)
}

// openWays opens the tunnel to nodes on other links.
func (n *Node) openWays(p *parts) error {
	key, err := tunnel.LoadKey(filepath.Join(n.opts.Config.DataDir, reach.KeyFile))
	if err != nil {
		return err
	}
	at := n.ListenAddress()
	port := n.opts.Config.Tunnel.Port
	if port == 0 {
		port = at.Port()
	}
	if p.Ways != nil {
		if err := p.Ways.Close(); err != nil {
			return err
		}
	}
	source := reach.HostAddress(p.Subnet)
	p.Ways, err = reach.New(reach.Config{
		Self: n.id.ID, Subnet: p.Subnet.Prefix, Source: source, Link: n.LinkAddress(), Hidden: n.Hidden(), Router: n.opts.Config.Routes.Router, Logger: n.log,
		File:   filepath.Join(n.opts.Config.DataDir, reach.PathsFile),
		Tunnel: tunnel.Config{Name: n.opts.Config.Tunnel.Interface, Port: port, Private: key, Address: source, Logger: n.log},

		Monitored: p.Monitored, Candidates: p.Endpoints, IPv6: p.ipv6InForce,
		Unavailable: func() []netip.Prefix { return p.Networks.Unavailable() }, // p.Networks is set later
		Outside:     func() (netip.Addr, []netip.Prefix) { return forwards.Outside(p.Net.PortForwards()) },
	}, reachCluster{p.Member})
	return err
}

// proveLink does this node's part of another's proof.
func (n *Node) proveLink(ctx context.Context, other ipam.NodeID, nonce [16]byte) (int, error) {
	p := n.current()
	if p == nil {
		return 0, errors.New("this node is starting")
	}
	return p.Ways.Answer(ctx, other, nonce)
}
