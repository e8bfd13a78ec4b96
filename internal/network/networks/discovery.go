package networks

import (
	"context"
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/ipam"
)

// A project's network is deleted when its last node leaves it, and the next `up` creates it without discovery. Discovery
// does not come back by itself, because an unrelated project may have taken the name. This file tells the user instead.

func endedDiscoveryText(network string) string {
	return fmt.Sprintf("discovery of network %s ended when `stellar compose down` or another command deleted the network, so proxies get no updates%s"+
		"on a server, type `stellar network set %[1]s --discovery`, or `stellar network set %[1]s --discovery=false` to leave it off", network, cause.FixSeparator)
}

// endedDiscoveryNotices returns a notice for each of the networks whose discovery has ended.
func (p *Parts) endedDiscoveryNotices(networks []ipam.ProjectNetwork) (notices []string) {
	p.View(func(s *ipam.State) {
		for _, n := range networks {
			if s.DiscoveryEnded(n.Name) {
				notices = append(notices, endedDiscoveryText(n.Name))
			}
		}
	})
	return notices
}

// EndedDiscoveryChecks returns a warning for each project's network whose discovery has ended.
func (b *Backend) EndedDiscoveryChecks() (checks []api.Check) {
	p, err := b.Parts()
	if err != nil {
		return nil // Another check reports that the node is not ready.
	}
	p.View(func(s *ipam.State) {
		cluster, _ := s.Cluster()
		for _, n := range cluster.Networks {
			if n.Project.Name != "" && s.DiscoveryEnded(n.Name) {
				checks = append(checks, api.Check{Name: cause.Discovery, State: api.Warn, Reason: endedDiscoveryText(n.Name)})
			}
		}
	})
	return checks
}

// acceptEndedDiscovery silences the warning that a network lost its discovery setting. Discovery stays off.
//
// The state records only real changes of a setting, so the function switches discovery on and off. Both commands are in
// one log entry, and no reader sees the state between them.
func (p *Parts) acceptEndedDiscovery(ctx context.Context, network string) error {
	var hasEnded bool
	p.View(func(s *ipam.State) { hasEnded = s.DiscoveryEnded(network) })
	if !hasEnded {
		return nil
	}
	return p.Propose(ctx, ipam.SetNetwork{Name: network, Discovery: new(true)}, ipam.SetNetwork{Name: network, Discovery: new(false)})
}
