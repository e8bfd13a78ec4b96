package docker

import (
	"context"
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

// warnOfOldAddresses warns about firewall rules and settings that will stop matching when networks get Stellar's
// addresses. It returns true if a warning concerns an existing network, because a working setup would then break.
func (c *Compose) warnOfOldAddresses(ctx context.Context, networks []compose.Network, call api.DockerConversion, plan api.DockerConversionResult) (breaks bool) {
	renumbered := slices.DeleteFunc(slices.Clone(plan.Networks), func(n api.DockerNetworkOutcome) bool { return !n.NewRange.IsValid() })
	if len(renumbered) == 0 {
		return false
	}
	settings := slices.Concat(settingsOfProject(c.project), c.settingsOfBystanders(ctx, renumbered))
	warnings, affected := oldAddressWarnings(settings, plan.Networks)
	for _, warning := range warnings {
		c.env.Warn("%s", warning)
	}
	if slices.ContainsFunc(renumbered, func(n api.DockerNetworkOutcome) bool { return len(n.FirewallRules) > 0 }) {
		c.env.Say("Afterwards, `stellar check` prints the firewall rules to add.")
	}
	offered := false // Suggest proxyRange at most once, because only one network can use it.
	for _, spec := range call.Networks {
		n, isAffected := affected[spec.Name]
		if !isAffected {
			continue
		}
		breaks = breaks || n.FormerSubnet.IsValid()
		isShared := spec.External || len(c.ofOtherProjects(n.Restarts)) > 0
		command := proxyRangeCommand(spec, c.inStellar)
		if offered || command == "" {
			continue
		}
		if offered = isShared && operatorMayCreate(networks, spec.Network); offered {
			c.env.Say("To keep the shared network %s within 172.16.0.0/12, type this on a server before the conversion: %s", spec.Name, command)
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

// settingsOfBystanders searches the settings of bystander containers for IPv4 addresses. A bystander is not part of
// c.project, but must restart because its network gets new addresses.
func (c *Compose) settingsOfBystanders(ctx context.Context, networks []api.DockerNetworkOutcome) (settings []setting) {
	var names []string
	for _, n := range networks {
		for _, restarted := range n.Restarts {
			names = append(names, restarted.Name)
		}
	}
	slices.Sort(names)
	containers, err := inspectContainers(ctx, c.path, slices.Compact(names))
	if err != nil {
		c.env.Warn("cannot tell whether the containers' settings name the old addresses: %v", err)
	}
	for _, other := range containers {
		_, isDescribed := c.project.Services[other.service()]
		if !isDescribed || other.Config.Labels[compose.ProjectLabel] != c.project.Name {
			settings = append(settings, settingsOfContainer(other)...)
		}
	}
	return settings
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
			// The user probably wrote this setting for networks[i], because it covers that network's new subnet. So
			// warn only about existing networks, and skip the networks that are about to be created.
			missed = slices.DeleteFunc(missed, func(n api.DockerNetworkOutcome) bool { return !n.FormerSubnet.IsValid() })
			remark = "; it still covers the network " + networks[i].Name
		}
		if len(missed) > 0 {
			warn(s.name, missed, remark)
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
		// "--allow-from none" blocks traffic from plain Docker networks on other machines. Without --docker, the
		// default is "private", which admits that traffic.
		flags = "--subnet-prefix 24 --allow-from none"
	}
	return fmt.Sprintf("stellar network create %s %s --subnet %s", spec.Network, flags, proxyRange)
}
