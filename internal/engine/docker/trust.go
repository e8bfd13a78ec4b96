package docker

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/ipam"
)

// Firewall rules and settings such as TRUSTED_PROXIES often refer to Docker's addresses. This file warns of the rules
// and settings that stop matching when a network gets Stellar's addresses. It never prints the value of a setting,
// which may contain a secret.

// proxyRange is the subnet that Stellar suggests for a network shared by several projects. Settings such as
// TRUSTED_PROXIES commonly allow 172.16.0.0/12, which includes this subnet. Docker's own subnets start at 172.17.0.0,
// so they do not overlap with proxyRange.
var proxyRange = netip.MustParsePrefix("172.16.0.0/18")

// warnOfOldAddresses warns about firewall rules and settings that do not match Stellar's addresses. It returns true if a
// warning concerns an existing network that gets new addresses, because a working setup would then break.
func (c *Compose) warnOfOldAddresses(j *joining) (breaks bool) {
	warnings, affected := oldAddressWarnings(j.settings, j.outcomes)
	for _, n := range affected {
		breaks = breaks || n.FormerSubnet.IsValid()
	}
	remoteWarnings, connected := remoteClientWarnings(j.settings, j.spared)
	warnings = append(warnings, remoteWarnings...)
	if c.line.Switch("dry-run") { // Suggest a subnet only in a dry run, because a real run connects without asking.
		maps.Copy(affected, connected)
	}
	for _, warning := range warnings {
		c.env.Warn("%s", warning)
	}
	if slices.ContainsFunc(j.outcomes, func(n api.DockerNetworkOutcome) bool { return len(n.FirewallRules) > 0 }) {
		c.env.Say("Afterwards, `stellar check` prints the firewall rules to add.")
	}
	offered := false // Suggest proxyRange at most once, because only one network can use it.
	for _, spec := range j.specs {
		n, isAffected := affected[spec.Name]
		if !isAffected {
			continue
		}
		isShared := spec.External || len(c.ofOtherProjects(n.Restarts)) > 0
		command := proxyRangeCommand(spec, c.inStellar)
		if offered || command == "" {
			continue
		}
		offered = isShared && operatorMayCreate(j.networks, spec.Network)
		if offered {
			c.env.Say("To keep the shared network %s within 172.16.0.0/12, first type this on a server: %s", spec.Name, command)
		}
	}
	return breaks
}

// operatorMayCreate reports whether the user can safely run `stellar network create NAME`. That is unsafe if compose
// generated NAME for a project, because the project's `up` would then fail.
func operatorMayCreate(networks []compose.Network, name string) bool {
	return slices.ContainsFunc(networks, func(n compose.Network) bool {
		hasChosenName := n.External || n.Named
		return n.Name == name && hasChosenName && n.Owner == ""
	})
}

// oldAddressWarnings returns one warning for each firewall rule and setting that covers a network's old addresses but
// not its new addresses. It also returns the affected networks, keyed by name.
func oldAddressWarnings(settings []setting, networks []api.DockerNetworkOutcome) (warnings []string, affected map[string]api.DockerNetworkOutcome) {
	affected = map[string]api.DockerNetworkOutcome{}
	warn := func(subject string, missed []api.DockerNetworkOutcome, remark string) {
		var oldRanges, newRanges []string
		for _, n := range missed {
			affected[n.Name] = n
			oldRanges = append(oldRanges, fmt.Sprintf("%s (%s)", n.Name, n.OldRange))
			newRanges = append(newRanges, n.NewRange.String())
		}
		slices.Sort(newRanges)
		warnings = append(warnings, fmt.Sprintf("%s covers Docker's addresses of %s, but not the new ones in %s%s",
			subject, strings.Join(oldRanges, " and "), strings.Join(slices.Compact(newRanges), " and "), remark))
	}
	missedByRule := map[string][]api.DockerNetworkOutcome{}
	for _, n := range networks {
		for _, rule := range n.FirewallRules {
			missedByRule[rule] = append(missedByRule[rule], n)
		}
	}
	for _, rule := range slices.Sorted(maps.Keys(missedByRule)) {
		warn("the firewall rule "+rule, missedByRule[rule], "")
	}
	for _, s := range settings {
		missed := slices.DeleteFunc(slices.Clone(networks), func(n api.DockerNetworkOutcome) bool { return !s.misses(n) })
		remark := ""
		if i := slices.IndexFunc(networks, func(n api.DockerNetworkOutcome) bool { return s.covers(n.Subnet) }); i >= 0 {
			// The setting covers the new subnet of networks[i], so the user probably wrote it for that network. Do not
			// warn about networks that are yet to be created, because nothing can rely on the setting there. Keep the
			// warning for existing networks, where a working setup could break.
			missed = slices.DeleteFunc(missed, func(n api.DockerNetworkOutcome) bool { return !n.FormerSubnet.IsValid() })
			remark = "; it still covers the network " + networks[i].Name
		}
		if len(missed) > 0 {
			warn(s.name, missed, remark)
		}
	}
	return warnings, affected
}

// remoteClientWarnings warns about settings that would exclude clients on other machines. Such a setting covers a
// connected network's whole Docker subnet, but not the Stellar addresses that remote containers use.
//
// It returns one warning per setting, and the affected networks keyed by name.
func remoteClientWarnings(settings []setting, networks []api.DockerNetworkOutcome) (warnings []string, affected map[string]api.DockerNetworkOutcome) {
	affected = map[string]api.DockerNetworkOutcome{}
	for _, s := range settings {
		var localRanges, remoteRanges []string
		for _, n := range networks {
			if s.covers(n.OldRange) && s.misses(n) {
				affected[n.Name] = n
				localRanges = append(localRanges, fmt.Sprintf("%s (%s)", n.Name, n.OldRange))
				remoteRanges = append(remoteRanges, n.NewRange.String())
			}
		}
		slices.Sort(remoteRanges)
		if len(localRanges) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s covers Docker's addresses of %s, but not the containers of other machines in %s",
				s.name, strings.Join(localRanges, " and "), strings.Join(slices.Compact(remoteRanges), " and ")))
		}
	}
	return warnings, affected
}

// proxyRangeCommand returns the shell command that creates spec's Stellar network with the subnet proxyRange. It
// returns "" if that network already exists, or if another network overlaps proxyRange.
func proxyRangeCommand(spec api.DockerNetworkSpec, inStellar []api.Network) string {
	for _, n := range inStellar {
		hasRange := n.Name != ipam.DefaultNetwork && slices.ContainsFunc(n.Subnets, proxyRange.Overlaps)
		if n.Name == spec.Network || hasRange {
			return ""
		}
	}
	flags := "--docker"
	// The --docker flag also creates a Docker network with the Stellar network's name. Avoid the flag if the project
	// expects a different name in Docker.
	if spec.Name != spec.Network {
		// A network created with --docker refuses traffic from plain Docker networks on other machines. Pass
		// "--allow-from none" to keep that isolation, because the default, "private", would admit the traffic.
		flags = "--subnet-prefix 24 --allow-from none"
	}
	return fmt.Sprintf("stellar network create %s %s --subnet %s", spec.Network, flags, proxyRange)
}
