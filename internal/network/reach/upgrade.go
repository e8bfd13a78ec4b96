package reach

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// A cluster from before ipam.EncryptLevel may have no value for ipam.SettingEncrypt. It keeps its plain paths until the
// leader stores ipam.EncryptAuto, which the leader does as soon as that cuts no traffic.

// Pair names two nodes, in alphabetical order.
type Pair [2]string

// PendingDefault reports whether the cluster lacks a value for encrypt although all members could read the default. It
// also returns the pairs that the default would move into the tunnel.
func PendingDefault(s *ipam.State) (affected []Pair, pending bool) {
	if s.Setting(ipam.SettingEncrypt) != "" || len(olderMembers(s)) > 0 {
		return nil, false
	}
	for m := range s.Nodes() {
		if m.Removed || m.Role == ipam.RoleRouter {
			continue
		}
		for _, peer := range routes.ExposedPeers(s, m.ID) {
			if m.Name < peer.Name {
				affected = append(affected, Pair{m.Name, peer.Name})
			}
		}
	}
	return affected, true
}

// TunnelsAnswer reports whether the agents and the tunnels of all the pairs have answered. The report must cover
// all nodes.
func TunnelsAnswer(pairs []Pair, report api.TunnelReport) bool {
	for _, pair := range pairs {
		isCut := slices.ContainsFunc(report.Pairs, func(p api.TunnelProbe) bool { return Pair{p.Node, p.Peer} == pair })
		isSilent := slices.ContainsFunc(report.Silent, func(n api.SilentNode) bool { return slices.Contains(pair[:], n.Node) })
		if isCut || isSilent {
			return false
		}
	}
	return true
}

// olderMembers returns the names of the members that cannot read ipam.SetEncrypt.
func olderMembers(s *ipam.State) (names []string) {
	for m := range s.Nodes() {
		if !m.Removed && m.Version.Level() < ipam.EncryptLevel {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

// UpgradeChecks returns a warning if this node exchanges plain packets on a link with public addresses because the leader
// has not stored the default yet.
func (w *Ways) UpgradeChecks() (checks []api.Check) {
	w.cluster.View(func(s *ipam.State) { checks = upgradeChecks(s, w.cfg.Self, w.cfg.Tunnel.Port) })
	return checks
}

func upgradeChecks(s *ipam.State, self ipam.NodeID, port uint16) []api.Check {
	if s.Setting(ipam.SettingEncrypt) != "" {
		return nil
	}
	exposed := routes.ExposedPeers(s, self)
	if len(exposed) == 0 {
		return nil
	}
	var names []string
	for _, m := range exposed {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	problem := fmt.Sprintf("containers' packets to %s pass a link with public addresses in plain text", strings.Join(names, ", "))
	why, fix := upgradeObstacle(s, port)
	return []api.Check{api.Check{Name: cause.Unencrypted, State: api.Warn, Reason: problem + ", " + why}.WithFix(fix)}
}

// upgradeObstacle says what keeps the leader from storing the default, and how to remove that obstacle.
func upgradeObstacle(s *ipam.State, port uint16) (why, fix string) {
	if older := olderMembers(s); len(older) > 0 {
		return "until all nodes are upgraded", "upgrade Stellar on " + strings.Join(older, ", ")
	}
	const ownLink = "; or, if no stranger shares the link, on a control node: stellar cluster set encrypt=remote"
	affected, _ := PendingDefault(s)
	for _, pair := range affected {
		for _, name := range pair {
			if m, _ := s.NodeByName(name); !routes.SideOf(s, m.ID).Tunnels {
				return fmt.Sprintf("because node %s has no WireGuard", name), fixNoWireGuard(name) + ownLink
			}
		}
	}
	return "until the tunnels between all nodes on such links answer", fmt.Sprintf("open %d/udp on those nodes, and keep their agents running", port) + ownLink
}
