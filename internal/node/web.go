package node

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/observe/web"
	"stellar.io/stellar/ipam"
)

// Topology implements web.Source.
func (n *Node) Topology(context.Context) (t web.Topology, err error) {
	p, err := n.ready()
	if err == nil {
		p.Store.View(func(s *ipam.State) { t = web.TopologyOf(s) })
	}
	return t, err
}

// Condition implements web.Source.
func (n *Node) Condition(ctx context.Context) (web.Condition, error) {
	a, err := n.Survey(ctx)
	if err != nil {
		return web.Condition{}, err
	}
	return web.Condition{Services: a.Services, External: a.External, Forwards: a.Forwards, Report: check.Survey(a)}, nil
}

// Names implements web.Source.
func (n *Node) Names(ctx context.Context) ([]zone.Entry, error) {
	if _, err := n.ready(); err != nil {
		return nil, err
	}
	if !n.opts.Config.DNS.Enabled {
		return nil, api.Errorf(api.CodeNotFound, "DNS is disabled on this node").
			WithHint("open the page of another node, or: " + hint.SetConfig("dns.enabled", "true").Quoted())
	}
	cl := n.dnsClient()
	defer cl.Close()
	entries, err := cl.Entries(ctx)
	if err != nil {
		return nil, api.Errorf(api.CodeUnreachable, "list names: the DNS server of this node does not answer: %w", err).
			WithHint(hint.Status(hint.DNSServer).String())
	}
	return entries, nil
}

// PeerEndpoints implements web.Source.
func (n *Node) PeerEndpoints(ctx context.Context, nodeID string) ([]api.Endpoint, error) {
	p, err := n.ready()
	if err != nil {
		return nil, err
	}
	var peer ipam.Node
	p.Store.View(func(s *ipam.State) { peer, _ = s.Node(ipam.NodeID(nodeID)) })
	if p.Port == nil || peer.Address == "" {
		return nil, api.Errorf(api.CodeUnreachable, "no address for node-to-node calls")
	}
	return p.RelayTo(ctx, peer.ID, peer.Address).Endpoints(ctx, "")
}
