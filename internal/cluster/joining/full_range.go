package joining

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// maxLostNamed is the maximum number of lost nodes listed in an error.
const maxLostNamed = 10

// explainFullRange adds a hint to the error of a join that failed because no subnet is free.
func (a *Admitter) explainFullRange(ctx context.Context, refusal error) error {
	presence := a.member.Presence(ctx)
	var lost []string
	hasQuarantine := false
	a.member.Store.View(func(s *ipam.State) {
		for subnet := range s.Subnets() {
			if subnet.Network != ipam.DefaultNetwork || subnet.State == ipam.SubnetFree {
				continue
			}
			if subnet.State == ipam.Quarantined {
				hasQuarantine = true
			} else if owner, ok := s.Node(subnet.Node); ok && presence.Status(owner) == api.NodeLost {
				lost = append(lost, owner.Name)
			}
		}
	})
	return fullRangeError(refusal, lost, hasQuarantine)
}

func fullRangeError(refusal error, lost []string, hasQuarantine bool) error {
	switch {
	case len(lost) == 0 && hasQuarantine:
		return refusal // The usual hint for ipam.ErrNoAvailableSubnets says how to end a quarantine.
	case len(lost) == 0:
		return api.Errorf(api.CodeExhausted, "%w", refusal).
			WithHint("on a control node, remove a node that you no longer need: `stellar node rm NAME`; `stellar ipam ls` shows the subnets")
	}
	lost = slices.Sorted(slices.Values(lost))
	names := strings.Join(lost[:min(len(lost), maxLostNamed)], ", ")
	if more := len(lost) - maxLostNamed; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return api.Errorf(api.CodeExhausted, "%w; these lost nodes still have subnets: %s", refusal, names).
		WithHint(fmt.Sprintf("if %s is gone for good, free its subnet on a control node: `stellar node rm %[1]s --force --dead`", lost[0]))
}
