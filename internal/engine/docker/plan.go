package docker

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine/compose"
)

// newPlan sets the labels for what other machines need to know. All else stays Docker's. run is nil unless the verb is
// `run`. The networks in parts need no labels, so that a plain `docker compose up` finds the containers as it wants them.
func newPlan(p *compose.Project, run *compose.OneOff, parts map[string]string) *compose.Plan {
	return compose.NewPlan(p, run, nil, func(s *compose.Service) {
		if owner, ok := strings.CutPrefix(s.Config.NetworkMode, "service:"); ok {
			s.Owner = owner
		}
		if own := s.Setting(labels.Network); own == "false" || own == "none" {
			return
		}
		joined := s.Join(func(n *compose.Network, options compose.ServiceNetwork) {
			if parts[n.Source] == "" {
				s.AddAliases(n, options)
			}
		})
		if joined && s.Run != nil && !s.Run.ServicePorts {
			s.Unset(labels.Publish)
		}
		delete(s.Labels, labels.DNS) // Docker's server asks the service's resolvers
		var labelled []string
		for _, n := range s.Networks {
			if parts[n.Source] == "" && !slices.Contains(labelled, n.Name) {
				labelled = append(labelled, n.Name)
			}
		}
		if s.Labels[labels.Network] = strings.Join(labelled, ","); len(labelled) == 0 || s.Labels[labels.Network] == s.Config.Labels[labels.Network] {
			delete(s.Labels, labels.Network)
		}
	})
}

// override returns the file that Docker merges over the user's. more returns further lines for each service. The networks
// in parts become external ones, or compose would warn that it has not created them.
func override(p *compose.Project, run *compose.OneOff, parts map[string]string, more func(*compose.Service) []string) []byte {
	b := bytes.NewBufferString(compose.OverrideHeader)
	newPlan(p, run, parts).WriteServices(b, func(s *compose.Service) []string { return append(more(s), compose.LabelLines(s.Labels)...) })
	heading := "networks:\n"
	for _, key := range slices.Sorted(maps.Keys(p.Networks)) {
		if n := p.Networks[key]; !n.External && parts[n.Name] != "" {
			fmt.Fprintf(b, "%s  %s: !override {name: %s, external: true}\n", heading, compose.Key(key), compose.Value(n.Name))
			heading = ""
		}
	}
	return b.Bytes()
}

// elsewhereProfile begins the profile that disables a service of another machine. Each has its own, because
// Docker enables the profile of a service that the command line names.
const elsewhereProfile = "elsewhere-"

// selection returns the lines that make Docker start only the services in here; none if the project is not split.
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
			if dep := s.Config.DependsOn[name]; !slices.Contains(here, name) {
				optional = append(optional, fmt.Sprintf("%s: {condition: %s, required: false}", compose.Key(name), compose.Value(dep.Condition)))
			}
		}
		if len(optional) > 0 {
			lines = append(lines, "depends_on: {"+strings.Join(optional, ", ")+"}")
		}
		return lines
	}
}

// withoutDependencies returns the lines with which `down SERVICE` spares the services that depend on it.
func withoutDependencies(s *compose.Service) []string {
	if len(s.Config.DependsOn) == 0 {
		return nil
	}
	return []string{"depends_on: !reset null"}
}
