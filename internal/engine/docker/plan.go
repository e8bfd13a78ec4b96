package docker

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/engine/compose"
)

// newPlan works out which networks and container labels each service needs. It leaves all other settings to Docker. The
// run argument is nil except for `compose run`.
//
// A container needs no label to select its networks and aliases, because the agent reads both from Docker. The plan
// omits such labels, so that a plain `docker compose up` sees the same configuration and does not recreate the
// container.
func newPlan(p *compose.Project, run *compose.OneOff) *compose.Plan {
	return compose.NewPlan(p, run, nil, func(s *compose.Service) {
		if owner := s.Config.NetworkMode.Service(); owner != "" {
			s.Owner = owner
		}
		if labelspec.Declines(s.Setting(labels.Network), nil) { // If a network is called no or off, the agent still attaches it.
			return
		}
		joined := s.Join(func(*compose.Network, compose.ServiceNetwork) {})
		if joined && s.Run != nil && !s.Run.ServicePorts {
			s.Unset(labels.Publish)
		}
		delete(s.Labels, labels.DNS) // Docker's embedded DNS server already forwards to the service's `dns` servers.
		delete(s.Labels, labels.Network)
		delete(s.Labels, labels.AAAA)
	})
}

// override generates Stellar's compose override file. The callback supplies extra YAML lines for each service. The
// map's keys are the Docker networks that the agent manages.
func override(p *compose.Project, run *compose.OneOff, managed map[string]string, more func(*compose.Service) []string) []byte {
	b := bytes.NewBufferString(compose.OverrideHeader)
	newPlan(p, run).WriteServices(b, func(s *compose.Service) []string { return append(more(s), compose.LabelLines(s.Labels)...) })
	heading := "networks:\n"
	for _, key := range slices.Sorted(maps.Keys(p.Networks)) {
		if n := p.Networks[key]; !n.External && managed[n.Name] != "" {
			// Declare the network external. Otherwise compose warns that another program created it.
			fmt.Fprintf(b, "%s  %s: !override {name: %s, external: true}\n", heading, compose.Key(key), compose.Value(n.Name))
			heading = ""
		}
	}
	return b.Bytes()
}

// elsewhereProfile is a prefix for compose profile names. If the service db runs on another machine, Stellar disables
// db here by assigning the profile "elsewhere-db". Each service needs its own profile, because `up db` would enable
// every service in db's profile.
const elsewhereProfile = "elsewhere-"

// selection returns a function that generates a service's YAML lines for the override file. The lines disable the
// service unless it is listed in here. They also make its dependencies on disabled services optional.
//
// split says whether this machine is limited to part of the project. If it is false, no lines are generated.
func selection(split bool, here []string) func(*compose.Service) []string {
	return func(s *compose.Service) (lines []string) {
		if !split {
			return nil
		}
		if !slices.Contains(here, s.Name) {
			lines = append(lines, "profiles: !override "+compose.List([]string{elsewhereProfile + s.Name}))
		}
		var optional []string
		for _, name := range slices.Sorted(maps.Keys(s.Config.DependsOn)) {
			if !slices.Contains(here, name) {
				dep := s.Config.DependsOn[name]
				optional = append(optional, fmt.Sprintf("%s: {condition: %s, required: false}", compose.Key(name), compose.Value(dep.Condition)))
			}
		}
		if len(optional) > 0 {
			lines = append(lines, "depends_on: {"+strings.Join(optional, ", ")+"}")
		}
		return lines
	}
}

// withoutDependencies returns the override lines that clear a service's depends_on. If web depends on db, compose's
// `down db` removes web too. Clearing web's depends_on prevents that.
func withoutDependencies(s *compose.Service) []string {
	if len(s.Config.DependsOn) == 0 {
		return nil
	}
	return []string{"depends_on: !reset null"}
}
