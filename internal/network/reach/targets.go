package reach

import (
	"net/netip"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// ProbeTargets returns the peers for node self to monitor, with their probe addresses and intervals. It uses the paths that
// Fill has stored in w. It has no side effects, and never returns nil.
func ProbeTargets(s *ipam.State, self ipam.NodeID, w routes.Wants) []monitor.Target {
	own, _ := s.Facts(self)
	relay := ipam.NodeID(s.Setting(ipam.SettingRelay))
	source := w.Tunnel.Source
	if !source.IsValid() && w.Device != "" {
		source = SubnetAddress(s, self)
	}
	targets, roles := []monitor.Target{}, []ipam.Role{}
	for _, p := range w.Peers {
		sub, ok := s.Subnet(ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: p.Subnet})
		m, member := s.Node(sub.Node)
		isMember := ok && member && !m.Removed
		if !isMember || p.Client || p.Quarantined {
			continue
		}
		t := monitor.Target{ID: m.ID, Name: m.Name, Path: string(p.Path), Interval: monitor.SlowInterval}
		switch p.Path {
		case routes.Tunnel, routes.Relay:
			t.Addr, t.Source = netip.AddrPortFrom(HostAddress(sub), monitor.ProbePort), w.Tunnel.Source
			theirs, _ := s.Facts(m.ID)
			if p.Path == routes.Relay {
				t.Relay = relay
			} else if own.Hidden || !own.AcceptsFrom(theirs.LAN) {
				t.Interval = monitor.TunnelInterval
			}
		case routes.Direct, routes.Router:
			t.Addr, t.Source = plainProbe(s, m, sub, source)
			if !own.Hidden { // Probe often, because traffic within a server network is free.
				t.Interval = monitor.FastInterval
			}
		case routes.NoPath:
		}
		targets, roles = append(targets, t), append(roles, m.Role)
	}
	if len(targets) >= monitor.MaxMesh {
		for i, t := range targets {
			if t.ID != relay && (t.Interval != monitor.TunnelInterval || roles[i] != ipam.RoleServer) {
				targets[i].Interval = 0
			}
		}
	}
	return targets
}

// plainProbe returns the destination and the source of the probes to node m on a plain path. source is this node's
// HostAddress, or zero if the host lacks that address.
//
// A probe between the two HostAddresses takes the containers' path, and no other installation at m's host address
// answers it. If that probe is not possible, the probe goes to the port of m's agent.
func plainProbe(s *ipam.State, m ipam.Node, sub ipam.Subnet, source netip.Addr) (to netip.AddrPort, from netip.Addr) {
	facts, _ := s.Facts(m.ID)
	hasHostAddress := sub.Mode != ipam.ModeRouted || facts.Key != [32]byte{} // In mode routed, the address is the tunnel's.
	if source.IsValid() && hasHostAddress {
		return netip.AddrPortFrom(HostAddress(sub), monitor.ProbePort), source
	}
	to, _ = netip.ParseAddrPort(m.Address)
	if facts.Hidden && to.IsValid() {
		to = netip.AddrPortFrom(s.LinkOf(m), to.Port())
	}
	return to, netip.Addr{}
}
