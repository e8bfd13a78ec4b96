package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// renumbered warns about outdated firewall rules. When Stellar gives a Docker network a new subnet or bridge, rules for
// the old subnet or bridge stop matching.
func (j *judgement) renumbered() {
	for _, rule := range j.f.Filters.Outdated(j.f.Docker.Renumberings) {
		var networks []string
		for _, change := range j.f.Docker.Renumberings {
			if slices.Contains(rule.Networks, change.Network) {
				networks = append(networks, fmt.Sprintf("%s (now %s on %s)", change.Network, change.New.Subnet, change.New.Bridge))
			}
		}
		message := fmt.Sprintf("the firewall rule %s is written for Docker's own addresses or bridge, and does not cover the network %s",
			rule.Description, strings.Join(networks, " or "))
		byHand := "write the new addresses into the rule or into a copy beside it; `docker network inspect " + strings.Join(rule.Networks, " ") + "` lists them"
		j.warnFix(cause.DockerRange, j.f.Node, message, cause.Fix{Text: cmp.Or(rule.Fix, byHand), Caveat: rule.Caveat})
	}
}
