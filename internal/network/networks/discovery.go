package networks

import (
	"context"
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/ipam"
)

// This file warns the user when a project's network has lost its --discovery setting.
//
// The setting is lost when the network is deleted, as by `stellar network rm`. The next `stellar compose up`
// recreates the network with discovery off. The setting is not restored automatically, because an unrelated project may
// now be using the same name.

func endedDiscoveryCheck(network string) api.Check {
	problem := fmt.Sprintf("discovery of network %s ended when the network was deleted, so proxies get no updates", network)
	fix := fmt.Sprintf("on a control node, type `stellar network set %s --discovery`, or `stellar network set %[1]s --discovery=false` to leave it off", network)
	return api.Check{Name: cause.Discovery, State: api.Warn, Reason: problem}.WithFix(fix)
}

// endedDiscoveryNotices returns a notice for each of the networks whose discovery has ended.
func (p *Parts) endedDiscoveryNotices(networks []ipam.ProjectNetwork) (notices []string) {
	p.View(func(s *ipam.State) {
		for _, n := range networks {
			if s.DiscoveryEnded(n.Name) {
				notices = append(notices, endedDiscoveryCheck(n.Name).Reason)
			}
		}
	})
	return notices
}

// EndedDiscoveryChecks returns a warning for each compose network that has lost its --discovery setting. A network
// loses the setting when it is deleted and recreated, for example by `stellar network rm` and `stellar compose up`.
func (b *Backend) EndedDiscoveryChecks() (checks []api.Check) {
	p, err := b.Parts()
	if err != nil {
		return nil // Another check reports that the node is not ready.
	}
	p.View(func(s *ipam.State) {
		cluster, _ := s.Cluster()
		for _, n := range cluster.Networks {
			if n.Project.Name != "" && s.DiscoveryEnded(n.Name) {
				checks = append(checks, endedDiscoveryCheck(n.Name))
			}
		}
	})
	return checks
}

// acceptEndedDiscovery silences the warning that a network has lost its --discovery setting.
//
// The warning lasts until the setting next changes. Turning discovery off would not count as a change, because it is
// already off. The function therefore turns it on and then off again. Both commands are in one Raft log entry, so no
// reader ever sees discovery on.
func (p *Parts) acceptEndedDiscovery(ctx context.Context, network string) error {
	var hasEnded bool
	p.View(func(s *ipam.State) { hasEnded = s.DiscoveryEnded(network) })
	if !hasEnded {
		return nil
	}
	return p.Propose(ctx, ipam.SetNetwork{Name: network, Discovery: new(true)}, ipam.SetNetwork{Name: network, Discovery: new(false)})
}
