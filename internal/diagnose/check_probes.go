package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/ipam"
)

// checkProbes sends the probes of one `stellar check`. It uses a temporary endpoint in the default network and another
// in a named network. Each endpoint probes the DNS server and the other nodes' temporary endpoints.
type checkProbes struct {
	b       *Backend
	p       *parts
	network string // the named network to probe, or the default network if the node has no other
	own     []api.ConnectivityEndpoint
	made    []*probeEndpoint // the temporary endpoints that close must release
	unsent  []check.Unsent
}

// openProbes attaches this node's temporary endpoints. The caller closes the result.
func (b *Backend) openProbes(ctx context.Context, p *parts, network string) *checkProbes {
	c := &checkProbes{b: b, p: p, network: network}
	var err error
	if c.own, c.made, err = b.probeEndpoints(ctx, p, p.checkSlots(network), true); err != nil {
		c.unsent = append(c.unsent, check.Unsent{Reason: err.Error()})
	}
	return c
}

func (c *checkProbes) close() { c.b.probes.release(c.made) }

// probedNetwork chooses the named network to probe. Among this node's networks, it picks the one that spans the most
// nodes. In a tie it avoids internal networks, because they cannot test the path to the outside.
func (p *parts) probedNetwork() string {
	named := p.Networks.Subnets()[1:]
	if len(named) == 0 {
		return ipam.DefaultNetwork
	}
	rank := map[string]int{}
	p.View(func(s *ipam.State) {
		for sub := range s.Subnets() {
			if sub.State == ipam.Held {
				rank[sub.Network] += 2
			}
		}
	})
	for _, sub := range named {
		if p.Networks.Internal(sub.Network) {
			rank[sub.Network]--
		}
	}
	return slices.MaxFunc(named, func(a, b ipam.Subnet) int {
		return cmp.Or(cmp.Compare(rank[a.Network], rank[b.Network]), cmp.Compare(b.Network, a.Network))
	}).Network
}

// sources describes the temporary endpoints for check.Collect.
func (c *checkProbes) sources() (out []check.Source) {
	for _, e := range c.made {
		out = append(out, check.Source{Network: e.Network, Addr: e.Address, HostIfname: e.hostIfname, Internal: c.p.Networks.Internal(e.Network)})
	}
	return out
}

// run sends the probes and returns their results. It skips peers whose agents do not answer, because those get a
// separate finding.
func (c *checkProbes) run(ctx context.Context, peers []check.Peer) []check.Probe {
	if len(c.own) == 0 {
		return nil
	}
	targets, release := c.requestTargets(ctx, peers)
	defer release()
	var results []check.Probe
	var probes []api.ConnectivityProbe
	add := func(from api.ConnectivityEndpoint, r check.Probe, listens bool) {
		r.Network = from.Network
		if r.Target.IsValid() {
			probes = append(probes, api.ConnectivityProbe{ID: len(results), From: from.Ref(), Target: r.Target, DNS: r.Peer == "", TCP: r.Peer != "", Listens: listens})
			results = append(results, r)
		}
	}
	for _, from := range c.own {
		add(from, check.Probe{Target: c.p.dnsServer()}, false)
		for _, l := range targets {
			to, ok := endpointIn(l, from.Network)
			if !ok {
				continue
			}
			add(from, check.Probe{Peer: l.Node, Target: to.Address}, to.Listens)
			if from.IPv6Address.IsValid() {
				add(from, check.Probe{Peer: l.Node, Target: to.IPv6Address}, to.Listens)
			}
		}
	}
	err := c.b.ProbePaths(ctx, probes, func(r api.ConnectivityProbed) error {
		results[r.ID].Problem = r.Problem
		return nil
	})
	if err != nil {
		c.unsent = append(c.unsent, check.Unsent{Reason: err.Error()})
		return nil
	}
	return results
}

// endpointIn returns a node's probe endpoint in the given network.
func endpointIn(n api.ConnectivityNode, network string) (api.ConnectivityEndpoint, bool) {
	for _, e := range n.Endpoints {
		if e.Network == network {
			return e, true
		}
	}
	return api.ConnectivityEndpoint{}, false
}

// requestTargets asks the peers to create temporary endpoints, and returns them. The endpoints exist until the caller
// calls release.
func (c *checkProbes) requestTargets(ctx context.Context, peers []check.Peer) (nodes []api.ConnectivityNode, release func()) {
	var members []ipam.Node
	c.p.View(func(s *ipam.State) { members = slices.Collect(s.Nodes()) })
	var testers []tester
	for _, q := range peers {
		i := slices.IndexFunc(members, func(m ipam.Node) bool { return m.Name == q.Name && !m.Removed })
		switch {
		case i < 0 || q.Silent != "" || !q.Subnet.IsValid():
		case !q.Asked:
			c.unsent = append(c.unsent, check.Unsent{Peer: q.Name, Reason: "it or this node has no address"})
		default:
			testers = append(testers, c.targetProvider(q.Name, c.p.RelayTo(ctx, members[i].ID, members[i].Address)))
		}
	}
	b := borrow(ctx, testers, api.ConnectivityTest{})
	wait, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	for range testers {
		chans.Wait(wait, b.answered)
	}
	for i := range testers {
		l := b.loan(i)
		if l.ID == "" || l.Node.Error != "" {
			c.unsent = append(c.unsent, check.Unsent{
				Peer: l.Node.Node, Reason: cmp.Or(l.Node.Error, fmt.Sprintf("no answer within %s", nowTimeout)),
			})
		}
		nodes = append(nodes, l.Node)
	}
	return nodes, func() {
		ctx, cancel := context.WithTimeout(ctx, nowTimeout)
		defer cancel()
		b.giveBack(ctx)
	}
}

// targetProvider returns a tester for a peer that is the target of this node's probes. The peer's job is to set up
// temporary endpoints to receive them. It sends no probes itself, so the tester's probe function is nil.
func (c *checkProbes) targetProvider(name string, peer *client.Client) tester {
	lend := func(ctx context.Context, t api.ConnectivityTest, send func(api.ConnectivityLoan)) error {
		return peer.LendForCheck(ctx, c.network, t.Limit, send)
	}
	return tester{name: name, lend: lend, giveBack: peer.GiveBackEndpoints}
}
