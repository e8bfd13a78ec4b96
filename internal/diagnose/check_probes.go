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

// checkProbes are the probes of one check: from a temporary endpoint in the default network and one in
// a named network, to the DNS server and to the other nodes' temporary endpoints.
type checkProbes struct {
	b       *Backend
	p       *parts
	network string // the named one, or the default network if there is none
	own     []*probeEndpoint
	notes   []string // which probes cannot be sent, and why
}

// openProbes attaches this node's temporary endpoints. The caller closes the result.
func (b *Backend) openProbes(ctx context.Context, p *parts) *checkProbes {
	c := &checkProbes{b: b, p: p, network: p.probedNetwork()}
	var err error
	if c.own, err = b.temporaryEndpoints(ctx, p, p.checkSlots(c.network)); err != nil {
		c.notes = append(c.notes, api.NoteProbes+": "+err.Error())
	}
	return c
}

func (c *checkProbes) close() { c.b.probes.release(c.own) }

// probedNetwork returns the named network of this node that has subnets on the most nodes. Internal
// networks come last: they say nothing about the way out.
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
	for _, e := range c.own {
		out = append(out, check.Source{Network: e.Network, Addr: e.Address, HostIfname: e.hostIfname, Internal: c.p.Networks.Internal(e.Network)})
	}
	return out
}

// run sends the probes. Peers whose agents are silent are left out: that is a finding of its own.
func (c *checkProbes) run(ctx context.Context, peers []check.Peer) []check.Probe {
	if len(c.own) == 0 {
		return nil
	}
	loans, giveBack := c.borrowTargets(ctx, peers)
	defer giveBack()
	var results []check.Probe
	var probes []api.ConnectivityProbe
	add := func(from *probeEndpoint, r check.Probe) {
		if r.Network = from.Network; r.Target.IsValid() {
			probes = append(probes, api.ConnectivityProbe{ID: len(results), From: from.Ref(), Target: r.Target, DNS: r.Peer == ""})
			results = append(results, r)
		}
	}
	for _, from := range c.own {
		add(from, check.Probe{Target: c.p.dnsServer()})
		for _, l := range loans {
			// Earlier releases lend endpoints of the default network, and do not say so.
			i := slices.IndexFunc(l.Endpoints, func(e api.ConnectivityEndpoint) bool { return cmp.Or(e.Network, ipam.DefaultNetwork) == from.Network })
			if i < 0 {
				continue
			}
			add(from, check.Probe{Peer: l.Node, Target: l.Endpoints[i].Address})
			if from.IPv6Address.IsValid() {
				add(from, check.Probe{Peer: l.Node, Target: l.Endpoints[i].IPv6Address})
			}
		}
	}
	err := c.b.ProbePaths(ctx, probes, func(r api.ConnectivityProbed) error {
		results[r.ID].Problem = r.Problem
		return nil
	})
	if err != nil {
		c.notes = append(c.notes, api.NoteProbes+": "+err.Error())
		return nil
	}
	return results
}

// borrowTargets returns the peers' temporary endpoints, which stay until giveBack.
func (c *checkProbes) borrowTargets(ctx context.Context, peers []check.Peer) (nodes []api.ConnectivityNode, giveBack func()) {
	var members []ipam.Node
	c.p.View(func(s *ipam.State) { members = slices.Collect(s.Nodes()) })
	var testers []tester
	for _, q := range peers {
		i := slices.IndexFunc(members, func(m ipam.Node) bool { return m.Name == q.Name && !m.Removed })
		switch {
		case i < 0 || q.Silent != "" || !q.Subnet.IsValid():
		case !q.Asked:
			c.skip(q.Name, "it or this node has no address")
		default:
			testers = append(testers, c.lender(q.Name, c.p.RelayTo(ctx, members[i].ID, members[i].Address)))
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
			c.skip(l.Node.Node, cmp.Or(l.Node.Error, fmt.Sprintf("no answer within %s", nowTimeout)))
		}
		nodes = append(nodes, l.Node)
	}
	return nodes, func() {
		ctx, cancel := context.WithTimeout(ctx, nowTimeout)
		defer cancel()
		b.giveBack(ctx)
	}
}

// lender is a peer as a tester that sends no probes itself.
func (c *checkProbes) lender(name string, peer *client.Client) tester {
	lend := func(ctx context.Context, t api.ConnectivityTest, send func(api.ConnectivityLoan)) error {
		return peer.LendForCheck(ctx, c.network, t.Limit, send)
	}
	return tester{name: name, lend: lend, giveBack: peer.GiveBackEndpoints}
}

func (c *checkProbes) skip(peer, why string) {
	c.notes = append(c.notes, fmt.Sprintf("%s to node %s: %s", api.NoteProbes, peer, why))
}
