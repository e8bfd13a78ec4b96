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

// A store from before ipam.EncryptLevel may have no value for ipam.SettingEncrypt. The leader stores ipam.EncryptAuto if
// that changes no path between two nodes. Otherwise the cluster keeps its plain paths until an operator chooses a value,
// because the tunnels may not work.

// DefaultIsDue reports whether the cluster lacks a value for encrypt, and the default would move no pair of nodes into
// the tunnel.
func DefaultIsDue(s *ipam.State) bool {
	if s.Setting(ipam.SettingEncrypt) != "" {
		return false
	}
	for m := range s.Nodes() {
		if !m.Removed && m.Role != ipam.RoleRouter && len(routes.ExposedPeers(s, m.ID)) > 0 {
			return false
		}
	}
	return true
}

// UpgradeChecks returns a warning if this node exchanges plain packets on a link with public addresses because the
// cluster has no value for encrypt.
func (w *Ways) UpgradeChecks() (checks []api.Check) {
	w.cluster.View(func(s *ipam.State) { checks = upgradeChecks(s, w.cfg.Self, w.cfg.Tunnel.Port) })
	return checks
}

func upgradeChecks(s *ipam.State, self ipam.NodeID, port uint16) []api.Check {
	if s.Setting(ipam.SettingEncrypt) != "" {
		return nil
	}
	var names []string
	for _, m := range routes.ExposedPeers(s, self) {
		names = append(names, m.Name)
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	problem := fmt.Sprintf("containers' packets to %s pass a link with public addresses in plain text, because the cluster has not stored the setting encrypt", strings.Join(names, ", "))
	fix := fmt.Sprintf("make sure that all nodes have WireGuard and an open %d/udp, and then on a control node: stellar cluster set encrypt=auto", port) +
		"; or, if no stranger shares the link, on a control node: stellar cluster set encrypt=remote"
	return []api.Check{api.Check{Name: cause.Unencrypted, State: api.Warn, Reason: problem}.WithFix(fix)}
}
