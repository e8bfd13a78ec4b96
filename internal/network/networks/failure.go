package networks

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/ipam"
)

// maxListed is the maximum number of networks listed in one message.
const maxListed = 5

func networkFailure(name string, err error) error {
	return fmt.Errorf("network %s has failed on this node: %w", name, err)
}

// Failure returns the errors that prevent this node from applying the latest plan, or nil.
func (m *Manager) Failure() error {
	m.mu.Lock()
	problem, failed := m.problem, m.failed
	m.mu.Unlock()
	var errs []error
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(failed)), func(name string) bool { return errors.Is(failed[name], errOverlap) })
	for i, name := range names {
		if i == maxListed {
			errs = append(errs, fmt.Errorf("%d more networks have failed", len(names)-i))
			break
		}
		errs = append(errs, networkFailure(name, failed[name]))
		if errors.Is(problem, failed[name]) {
			problem = nil // Do not report the same error twice.
		}
	}
	if problem != nil {
		errs = append(errs, fmt.Errorf("the latest network change is not applied on this node: %w", problem))
	}
	return errors.Join(errs...)
}

// Checks returns the network warnings and errors for `stellar status`.
func (m *Manager) Checks() (checks []api.Check) {
	if err := m.Failure(); err != nil {
		failed := api.Check{Name: api.CheckNetworkFailed, State: api.Err, Reason: strings.ReplaceAll(err.Error(), "\n", "; ")}
		checks = append(checks, failed.WithFix("the agent retries by itself, and "+hint.AgentLog().String()+" shows what the kernel refuses"))
	}
	checks = slices.Concat(checks, m.checkFull(), m.checkOverlaps(), m.checkDocker())
	var reserved []string
	for _, n := range m.plan.Load().Networks {
		if reason := ipam.ReservedNetworkName(n.Name); reason != "" {
			reserved = append(reserved, fmt.Sprintf("network %s has a reserved name: %s", n.Name, reason))
		}
	}
	if len(reserved) > 0 {
		misnamed := api.Check{Name: cause.NetworkName, State: api.Warn, Reason: strings.Join(reserved, "; ")}
		checks = append(checks, misnamed.WithFix("move its containers to a network of another name, then: stellar network rm NAME"))
	}
	var reclaimed []string
	for _, n := range m.plan.Load().Networks {
		if n.Reclaimed {
			reclaimed = append(reclaimed, n.Name)
		}
	}
	if len(reclaimed) > 0 {
		checks = append(checks, api.Check{Name: cause.CheckNetworkReclaimed, State: api.Warn, Reason: fmt.Sprintf(
			"these networks were missing from the backup and were recovered from a node, without grants and closed to connections from outside the cluster: %s; restore a newer snapshot, or confirm each network's access: %s",
			strings.Join(reclaimed, ", "), setCommand(reclaimed[0], ipam.AllowNone))})
	}
	return checks
}

// checkFull names the networks in which this node cannot get a subnet.
func (m *Manager) checkFull() []api.Check {
	var self ipam.Node
	m.cfg.Cluster.View(func(s *ipam.State) { self, _ = s.Node(m.cfg.Node) })
	var reasons []string
	for _, n := range m.plan.Load().Networks {
		if err := m.whyFull(n); err != nil {
			reasons = append(reasons, fmt.Sprintf("node %s has no subnet in network %s: %v", self.Name, n.Name, err))
		}
	}
	if more := len(reasons) - maxListed; more > 0 {
		reasons = append(reasons[:maxListed], fmt.Sprintf("%d more networks are full", more))
	}
	if len(reasons) == 0 {
		return nil
	}
	full := api.Check{Name: cause.NetworkFull, State: api.Warn, Reason: strings.Join(reasons, "; ")}
	return []api.Check{full.WithFix("the node takes its subnet as soon as there is room; `stellar network inspect NAME` shows which nodes have none")}
}
