package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
)

// dockerRules reports that Docker's own firewall rules are gone, as after `nft flush ruleset` or `iptables -F`. The
// agent restores only Stellar's rules, and dockerd writes its rules only when it starts or creates a network.
func (j *judgement) dockerRules() {
	var unfiltered, offline []string
	for _, b := range j.f.Docker.Bridges {
		switch {
		case j.f.lacksDockerFilter(b):
			unfiltered = append(unfiltered, b.Network)
		case j.f.lacksDockerMasquerade(b):
			offline = append(offline, b.Network)
		}
	}
	fix := j.f.Filters.FixDockerRules(j.f.Docker.Major)
	switch {
	case unfiltered != nil:
		j.errorFix(cause.DockerRules, j.f.Node, fmt.Sprintf("Docker's own firewall rules are missing for %s, as after a flush of the firewall: its containers are open to other networks, or offline",
			dockerNetworks(slices.Concat(unfiltered, offline))), fix)
	case offline != nil:
		j.errorFix(cause.DockerRules, j.f.Node, fmt.Sprintf("Docker's own NAT rules are missing for %s, as after a flush of the firewall: its containers reach nothing outside the cluster",
			dockerNetworks(offline)), fix)
	}
}

func (f Facts) lacksDockerFilter(b firewall.DockerBridge) bool {
	_, exists := f.Link(b.Name)
	return f.FiltersRead && exists && !f.Filters.DockerFilters(b)
}

func (f Facts) lacksDockerMasquerade(b firewall.DockerBridge) bool {
	_, exists := f.Link(b.Name)
	if !f.FiltersRead || !exists || !b.Masqueraded.IsValid() {
		return false
	}
	uplink, _ := f.DefaultLink()
	return !f.Filters.Masquerades(b, uplink.Name, remoteClient)
}

// isUnfilteredBridge reports whether an interface is a bridge of Docker that has lost its rules. A drop of its packets
// is then a consequence, and an exception would be the wrong fix.
func (f Facts) isUnfilteredBridge(name string) bool {
	return slices.ContainsFunc(f.Docker.Bridges, func(b firewall.DockerBridge) bool { return b.Name == name && f.lacksDockerFilter(b) })
}

// dockerNetworks names networks in a message.
func dockerNetworks(names []string) string {
	if len(names) == 1 {
		return "the network " + names[0]
	}
	if len(names) > maxAffected {
		names = append(names[:maxAffected:maxAffected], "…")
	}
	return "the networks " + strings.Join(names, ", ")
}
