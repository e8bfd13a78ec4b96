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
			if p.Path == routes.Relay {
				t.Relay = relay
			} else if own.Hidden {
				t.Interval = monitor.TunnelInterval
			}
		case routes.Direct, routes.Router:
			t.Addr, _ = netip.ParseAddrPort(m.Address)
			if f, _ := s.Facts(m.ID); f.Hidden && t.Addr.IsValid() {
				t.Addr = netip.AddrPortFrom(s.LinkOf(m), t.Addr.Port())
			}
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
