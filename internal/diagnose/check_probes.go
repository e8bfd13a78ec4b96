package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/ipam"
)

// probeMesh holds the temporary endpoints of one check or trace, on this node and on its peers. Each node has one
// endpoint in the default network, and another in one named network.
type probeMesh struct {
	b         *Backend
	p         *parts
	network   string                     // the named network, or the default network if the node has no other
	own       []api.ConnectivityEndpoint // in a full subnet, a running container replaces a temporary endpoint
	temporary []*probeEndpoint
	peers     *borrowed
	unsent    []check.Unsent
}

// openMesh attaches this node's temporary endpoints. The caller must close the result.
func (b *Backend) openMesh(ctx context.Context, p *parts, network string) *probeMesh {
	m := &probeMesh{b: b, p: p, network: network}
	var err error
	if m.own, m.temporary, err = b.probeEndpoints(ctx, p, p.checkSlots(network), true); err != nil {
		m.unsent = append(m.unsent, check.Unsent{Reason: err.Error()})
	}
	return m
}

// close removes the temporary endpoints of all nodes.
func (m *probeMesh) close(ctx context.Context) {
	var releasing sync.WaitGroup
	defer releasing.Wait()
	releasing.Go(func() { m.b.probes.release(m.temporary) })
	if m.peers != nil {
		ctx, cancel := context.WithTimeout(ctx, nowTimeout)
		defer cancel()
		m.peers.giveBack(ctx)
	}
}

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

// sources describes this node's temporary endpoints for check.Collect.
func (m *probeMesh) sources() (sources []check.Source) {
	for _, e := range m.temporary {
		sources = append(sources, check.Source{
			Network: e.Network, Addr: e.Address, HostIfname: e.hostIfname, Internal: m.p.Networks.Internal(e.Network),
		})
	}
	return sources
}

// addPeers asks the peers to create their temporary endpoints, and returns those. It skips the peers whose agents do
// not answer, because they get a separate finding. It may be called only once.
func (m *probeMesh) addPeers(ctx context.Context, peers []check.Peer) (nodes []api.ConnectivityNode) {
	var testers []tester
	for _, peer := range peers {
		var member ipam.Node
		var isMember bool
		m.p.View(func(s *ipam.State) { member, isMember = s.NodeByName(peer.Name) })
		holdsSubnet := isMember && !member.Removed && peer.Subnet.IsValid()
		switch {
		case !holdsSubnet || peer.Silent != "":
		case !peer.Asked:
			m.unsent = append(m.unsent, check.Unsent{Peer: peer.Name, Reason: "it or this node has no address"})
		default:
			c := m.p.RelayTo(ctx, member.ID, member.Address)
			lend := func(ctx context.Context, t api.ConnectivityTest, send func(api.ConnectivityLoan)) error {
				return c.LendForCheck(ctx, m.network, t.Limit, send)
			}
			testers = append(testers, tester{name: peer.Name, lend: lend, giveBack: c.GiveBackEndpoints})
		}
	}
	m.peers = borrow(ctx, testers, api.ConnectivityTest{})
	waiting, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	for range testers {
		chans.Wait(waiting, m.peers.answered)
	}
	for i := range testers {
		loan := m.peers.loan(i)
		if loan.ID == "" || loan.Node.Error != "" {
			reason := cmp.Or(loan.Node.Error, fmt.Sprintf("no answer within %s", nowTimeout))
			m.unsent = append(m.unsent, check.Unsent{Peer: loan.Node.Node, Reason: reason})
		}
		nodes = append(nodes, loan.Node)
	}
	return nodes
}

// probeAll sends the probes of `stellar check`: from each own endpoint to the DNS server, and to each peer's endpoint in
// the same network.
func (m *probeMesh) probeAll(ctx context.Context, peers []check.Peer) []check.Probe {
	if len(m.own) == 0 {
		return nil
	}
	var results []check.Probe
	var paths []api.ConnectivityProbe
	add := func(peer, network string, path api.ConnectivityProbe) {
		if path.Target.IsValid() {
			path.ID = len(results)
			paths = append(paths, path)
			results = append(results, check.Probe{Network: network, Peer: peer, Target: path.Target})
		}
	}
	nodes := m.addPeers(ctx, peers)
	for _, from := range m.own {
		add("", from.Network, api.ConnectivityProbe{From: from.Ref(), Target: m.p.dnsServer(), DNS: true})
		for _, node := range nodes {
			to := endpointIn(node, from.Network)
			path := api.ConnectivityProbe{From: from.Ref(), Target: to.Address, TCP: true, Listens: to.Listens}
			add(node.Node, from.Network, path)
			if from.IPv6Address.IsValid() {
				path.Target = to.IPv6Address
				add(node.Node, from.Network, path)
			}
		}
	}
	err := m.b.ProbePaths(ctx, paths, func(r api.ConnectivityProbed) error {
		results[r.ID].Problem = r.Problem
		return nil
	})
	if err != nil {
		m.unsent = append(m.unsent, check.Unsent{Reason: err.Error()})
		return nil
	}
	return results
}

// endpointIn returns a node's endpoint in the given network, or the zero value.
func endpointIn(n api.ConnectivityNode, network string) api.ConnectivityEndpoint {
	for _, e := range n.Endpoints {
		if e.Network == network {
			return e
		}
	}
	return api.ConnectivityEndpoint{}
}

// handshake opens a TCP connection between temporary endpoints on this node and on another node. It uses the given
// network if both nodes have it, and the default network otherwise.
//
// A real connection finds faults that reading the rules cannot, such as a stateful firewall that sees only one
// direction. Temporary endpoints are used because, unlike containers, they listen on a known port and have no firewall.
func (b *Backend) handshake(ctx context.Context, p *parts, node, network string, ipv6 bool) trace.Handshake {
	wants := p.Routes.Wants()
	var peer check.Peer
	p.View(func(s *ipam.State) { peer = peersOf(s, b.id.ID, wants)[node] })
	peer.Asked = true
	mesh := b.openMesh(ctx, p, network)
	defer mesh.close(ctx)
	var remote api.ConnectivityNode
	if nodes := mesh.addPeers(ctx, []check.Peer{peer}); len(nodes) > 0 {
		remote = nodes[0]
	}
	for _, from := range slices.Backward(mesh.own) {
		to := endpointIn(remote, from.Network)
		fromAddress, toAddress := from.Address, to.Address
		if ipv6 {
			fromAddress, toAddress = from.IPv6Address, to.IPv6Address
		}
		if !fromAddress.IsValid() || !toAddress.IsValid() {
			continue
		}
		source, closeSource := b.openSource(ctx, p, from.Ref())
		defer closeSource()
		result := probeDiscardPort(ctx, source, toAddress, to.Listens)
		return trace.Handshake{Node: b.id.Name, Peer: node, Network: from.Network, Result: result}
	}
	reason := "the two nodes have no temporary endpoints in one network"
	if n := len(mesh.unsent); n > 0 {
		reason = mesh.unsent[n-1].Reason
	}
	return trace.Handshake{Node: b.id.Name, Peer: node, Result: probe.Result{Err: errors.New(reason)}}
}
