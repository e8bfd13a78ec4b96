package node

import (
	"context"
	"net/netip"
	"strings"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// wants returns what this node's routes follow from.
func (p *parts) wants(id membership.Identity, bridge string) func() routes.Wants {
	return func() routes.Wants {
		w := routes.Wants{Network: p.network.Prefix, Subnet: p.subnet.Prefix, Device: device(p.subnet.Mode, bridge), Node: id.Name, Complete: p.CaughtUp(), Reclaim: p.Reclaiming()}
		if p.Port != nil {
			w.Address = p.Port.Advertise().Addr()
		}
		p.Store.View(func(s *ipam.State) { w.Others, w.Own = routes.OtherNetworks(s, id.ID) })
		p.ways.Fill(&w)
		return w
	}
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
	m := p.routesReady.Load()
	if m == nil {
		return
	}
	if len(deltas) == 0 { // another state has taken its place
		p.ways.Changed()
		m.Changed()
		p.clients.Changed()
		p.networks.Audit()
		p.networks.Changed()
		return
	}
	changed := false
	for _, d := range deltas {
		switch d := d.(type) {
		case ipam.SubnetPut:
			changed = true
			p.log.Debug("subnet changed", "subnet", d.Subnet.Prefix, "state", d.Subnet.State, "node", d.Subnet.Node.Short())
		case ipam.ClusterPut:
			changed = changed || !strings.HasPrefix(d.Setting, ipam.SettingName)
		case ipam.NetworkPut, ipam.NetworkRemoved, ipam.NodePut:
			changed = true
		}
	}
	if changed {
		p.networks.Changed()
		p.ways.Changed()
		m.Changed()
		p.clients.Changed()
	}
}

// guardNodes has the kernel keep containers from the other nodes' agents, too, each
// time that the routes are compared. Before the state is known to be whole, what an
// earlier process named stays. Plain packets are blocked in any case.
func (n *Node) guardNodes(p *parts, wants func() routes.Wants) func() routes.Wants {
	return func() routes.Wants {
		w := wants()
		if err := p.blockPlain(); err != nil {
			n.log.Warn("cannot block unencrypted packets, will retry", "err", err)
		}
		var addrs []netip.Addr
		p.Store.View(func(s *ipam.State) { addrs = reach.PeerSubnetAddresses(s, n.id.ID) })
		if err := p.net.SetNodeAddresses(context.Background(), addrs, w.Complete && !w.Reclaim); err != nil {
			n.log.Warn("other nodes may not reach named networks through the tunnel, will retry", "err", err)
		}
		if !w.Complete {
			return w
		}
		var ports []netip.AddrPort
		p.Store.View(func(s *ipam.State) { ports = othersPorts(s, n.id.ID, n.opts.Config) })
		if err := p.net.GuardPorts(ports); err != nil {
			n.log.Warn("containers may reach other nodes' agents, will retry", "err", err)
		}
		return w
	}
}

// othersPorts are the node-to-node ports of the other members and, where metrics
// are served to the network, those at the port that they have here: at the address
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
		if m := c.MetricsListen; m.IsValid() && !m.Addr().IsLoopback() {
			add(at.Addr(), m.Port())
		}
	}
	return ports
}
