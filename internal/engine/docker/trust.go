package docker

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Settings such as TRUSTED_PROXIES often refer to Docker's addresses. This file warns of the settings that do not cover
// Stellar's addresses. It never prints the value of a setting, which may contain a secret.

// proxyRange is the subnet that Stellar suggests for a network shared by several projects. Settings such as
// TRUSTED_PROXIES commonly allow 172.16.0.0/12, which includes this subnet. Docker's own subnets start at 172.17.0.0,
// so they do not overlap with proxyRange.
var proxyRange = netip.MustParsePrefix("172.16.0.0/18")

// warnOfTrustedRanges warns about the project's settings that cover Docker's addresses of a network, but not Stellar's.
// A dry run also suggests proxyRange for one such network, because the user can still create that network first.
func (c *Compose) warnOfTrustedRanges(j *joining) {
	joins := func(n api.DockerNetworkOutcome) bool {
		return n.Managed || slices.ContainsFunc(j.connections, func(o api.DockerConnectionOutcome) bool { return o.Name == n.Name && o.Changed })
	}
	added := slices.DeleteFunc(slices.Clone(j.outcomes), func(n api.DockerNetworkOutcome) bool { return !joins(n) })
	warnings, affected := trustWarnings(settingsOfProject(c.project), added)
	for _, warning := range warnings {
		c.env.Warn("%s", warning)
	}
	if !c.line.Switch("dry-run") {
		return
	}
	for _, spec := range j.specs {
		command := proxyRangeCommand(spec, c.inStellar)
		if affected[spec.Name] && spec.External && command != "" && operatorMayCreate(j.networks, spec.Network) {
			c.env.Say("To keep the shared network %s within 172.16.0.0/12, first type this on a control node: %s", spec.Name, command)
			return
		}
	}
}

// operatorMayCreate reports whether the user can safely run `stellar network create NAME`. That is unsafe if compose
// generated NAME for a project, because the project's `up` would then fail.
func operatorMayCreate(networks []compose.Network, name string) bool {
	return slices.ContainsFunc(networks, func(n compose.Network) bool {
		hasChosenName := n.External || n.Named
		hasNoOwner := n.Owner == "" || project.IsPlaceholder(n.Owner)
		return n.Name == name && hasChosenName && hasNoOwner
	})
}

// trustWarnings returns a warning for each setting that misses managed networks, and another if it misses connected
// networks. In a connected network, only the clients on other machines have Stellar's addresses. The second result has the
// names of the affected networks.
func trustWarnings(settings []setting, networks []api.DockerNetworkOutcome) (warnings []string, affected map[string]bool) {
	affected = map[string]bool{}
	warn := func(s setting, managed bool, clients string) {
		var oldRanges, newRanges []string
		for _, n := range networks {
			if n.Managed == managed && s.misses(n) {
				affected[n.Name] = true
				oldRanges = append(oldRanges, fmt.Sprintf("%s (%s)", n.Name, n.OldRange))
				newRanges = append(newRanges, n.NewRange.String())
			}
		}
		slices.Sort(newRanges)
		if len(oldRanges) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s covers Docker's addresses of %s, but not %s in %s",
				s.name, strings.Join(oldRanges, " and "), clients, strings.Join(slices.Compact(newRanges), " and ")))
		}
	}
	for _, s := range settings {
		// A setting that covers Stellar's addresses of one network was probably written for that network alone.
		if slices.ContainsFunc(networks, func(n api.DockerNetworkOutcome) bool { return s.covers(n.Subnet) || s.covers(n.NewRange) }) {
			continue
		}
		warn(s, true, "the new ones")
		warn(s, false, "the containers of other machines")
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
