package node

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// advancePaths is the first step of each round of routes, and the only one that moves the paths to
// peers. It has the filters and the probes follow them, and then publishes the routes' input: so a plain
// path is open before a route uses it. While the state is incomplete, an earlier process's lists stay.
func (n *Node) advancePaths(p *parts) {
	w := routes.Wants{Network: p.Network.Prefix, Subnet: p.Subnet.Prefix, Device: device(p.Subnet.Mode, n.opts.Config.Bridge), Node: n.id.Name, Address: p.Address().Addr()}
	p.Ways.Advance(&w)
	if w.Complete || w.Encrypt {
		p.Net.SetPlainSubnets(plainSubnets(w))
	}
	if err := p.blockPlain(); err != nil {
		n.log.Warn("cannot block unencrypted packets, will retry", "err", err)
	}
	var addrs, clients []netip.Addr
	var ports []netip.AddrPort
	var relayed []netip.Prefix
	probes := &monitor.Update{Partial: !w.Complete || w.Reclaim}
	p.View(func(s *ipam.State) {
		addrs, ports, probes.Targets = reach.PeerSubnetAddresses(s, n.id.ID), othersPorts(s, n.id.ID, n.opts.Config), reach.ProbeTargets(s, n.id.ID, w)
		relayed = relayedSubnets(s, n.id.ID, w.Peers)
		for _, lease := range s.Clients() {
			clients = append(clients, lease.Addr)
		}
	})
	if err := p.Net.SetNodeAddresses(context.Background(), addrs, clients, !probes.Partial); err != nil {
		n.log.Warn("other nodes may not reach named networks through the tunnel, will retry", "err", err)
	}
	if w.Complete || len(relayed) > 0 {
		if err := p.Net.SetRelayedSubnets(context.Background(), w.Tunnel.Index, relayed); err != nil {
			n.log.Warn("cannot relay packets to the nodes of this LAN, will retry", "err", err)
		}
	}
	if w.Complete {
		if !hostCanMarkCalls() {
			ports = append(ports, n.candidatePorts(p)...)
		}
		if err := p.Net.GuardPorts(ports); err != nil {
			n.log.Warn("containers may reach other nodes' agents, will retry", "err", err)
		}
	}
	p.monitor.setTargets(probes)
	p.wants.Store(&w)
	p.Forwards.TargetsChanged()
	p.Exits.Changed() // Every change of nodes, subnets and settings causes a round of routes.
}

// plainSubnets are the other nodes' subnets whose routes do not lead into the tunnel.
func plainSubnets(w routes.Wants) (plain []netsetup.PlainSubnet) {
	for _, peer := range w.Peers {
		switch {
		case w.Encrypt || peer.Distrusted || peer.Quarantined || peer.Client:
		case peer.Path == routes.Router:
			plain = append(plain, netsetup.PlainSubnet{Prefix: peer.Subnet, Via: w.Router, Router: true})
		case peer.Path == routes.Direct || peer.Path == "":
			plain = append(plain, netsetup.PlainSubnet{Prefix: peer.Subnet, Via: peer.Address})
		}
	}
	slices.SortFunc(plain, func(a, b netsetup.PlainSubnet) int { return a.Prefix.Compare(b.Prefix) })
	return plain
}

// relayedSubnets returns the subnets that self reaches by a plain path, and for which it may have to relay packets.
func relayedSubnets(s *ipam.State, self ipam.NodeID, peers []routes.Peer) (subnets []netip.Prefix) {
	if s.Setting(ipam.SettingRelay) != string(self) {
		return nil
	}
	for _, peer := range peers {
		m, _ := s.NodeByName(peer.Node)
		f, _ := s.Facts(m.ID)
		mayNeedRelay := f.Hidden || f.UnreachedFrom != ""
		if mayNeedRelay && peer.Path.Plain() && !peer.Bare && !peer.Quarantined {
			subnets = append(subnets, peer.Subnet)
		}
	}
	return subnets
}

// device is what the containers of a node in mode are behind, "" without a bridge.
func device(mode ipam.Mode, bridge string) string {
	if mode == ipam.ModeRouted {
		return ""
	}
	return bridge
}

// applied has connections and routes compared when an entry concerns them. It is called by
// the store's own goroutine.
func (p *parts) applied(deltas []ipam.Delta) {
	if f := p.names.Load(); f != nil {
		f.Applied(deltas)
	}
	if a := p.offers.Load(); a != nil {
		a.Applied(deltas)
	}
	if p.routesReady.Load() == nil {
		return
	}
	if len(deltas) == 0 { // another state has taken its place
		p.Networks.Audit()
		p.clusterChanged()
		return
	}
	changed := false
	for _, d := range deltas {
		switch d := d.(type) {
		case ipam.SubnetPut:
			changed = true
			p.log.Debug("subnet changed", "subnet", d.Subnet.Prefix, "state", d.Subnet.State, "node", d.Subnet.Node.Short())
		case ipam.ClusterPut:
			if _, isRecord := zone.RecordOfSetting(d.Setting); isRecord {
				p.records.Changed()
			} else {
				changed = true
			}
		case ipam.NodePut:
			changed = true
			p.joins.observe(d.Node)
		case ipam.NetworkPut, ipam.NetworkRemoved:
			changed = true
		case ipam.LeasePut:
			changed = changed || d.Lease.Owner.Kind == ipam.OwnerClient
			p.hostsChanged()
		case ipam.LeaseRemoved:
			changed = changed || d.Lease.Owner.Kind == ipam.OwnerClient
			p.hostsChanged()
		case ipam.ServicePut:
			p.hostsChanged()
		}
	}
	if changed {
		p.clusterChanged()
	}
}

// othersPorts are the node-to-node ports of the other members and, where metrics
// are served at a wildcard address, those at the port that they have here: at the address
// that is known, and at any.
func othersPorts(s *ipam.State, own ipam.NodeID, c config.Config) (ports []netip.AddrPort) {
	add := func(a netip.Addr, port uint16) {
		ports = append(ports, netip.AddrPortFrom(a, port), netip.AddrPortFrom(netip.IPv4Unspecified(), port))
	}
	for node := range s.Nodes() {
		at, err := netip.ParseAddrPort(node.Address)
		if err != nil || node.ID == own || node.Removed || !at.Addr().Is4() {
			continue
		}
		add(at.Addr(), at.Port())
		if f, _ := s.Facts(node.ID); f.Link.IsValid() {
			add(f.Link, at.Port())
		}
		if port, isGuarded := guardedMetricsPort(c); isGuarded {
			add(at.Addr(), port)
		}
	}
	return ports
}

// hostCanMarkCalls reports whether this host can set the DSCP by which other agents recognise its containers' packets.
var hostCanMarkCalls = sync.OnceValue(func() bool {
	keeper := rules.New(-1)
	defer keeper.Close()
	return keeper.CanRewrite()
})

// candidatePorts is like othersPorts, but covers all addresses that this node has learned for the other members.
func (n *Node) candidatePorts(p *parts) (ports []netip.AddrPort) {
	var members []ipam.Node
	p.View(func(s *ipam.State) { members = slices.Collect(s.Nodes()) })
	for _, member := range members {
		published, err := netip.ParseAddrPort(member.Address)
		if err != nil || member.ID == n.id.ID { // A removed node has no address.
			continue
		}
		for _, addr := range p.Endpoints(member.ID) {
			ports = append(ports, netip.AddrPortFrom(addr, published.Port()))
			if port, isGuarded := guardedMetricsPort(n.opts.Config); isGuarded {
				ports = append(ports, netip.AddrPortFrom(addr, port))
			}
		}
	}
	return ports
}

// candidatesChanged updates the tunnel's endpoints, and the rules that depend on candidatePorts.
func (p *parts) candidatesChanged() {
	p.Ways.Changed()
	if m := p.routesReady.Load(); m != nil && !hostCanMarkCalls() {
		m.Changed()
	}
}
