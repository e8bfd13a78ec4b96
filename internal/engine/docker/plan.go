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

// newPlan computes the container labels that Stellar needs to connect a project across machines. It leaves all other
// settings to Docker. The run argument is nil except for `compose run`.
//
// The keys of `managed` are the Docker networks that the agent manages. newPlan adds no labels for these networks, so a
// plain `docker compose up` sees no change and does not recreate their containers.
func newPlan(p *compose.Project, run *compose.OneOff, managed map[string]string) *compose.Plan {
	return compose.NewPlan(p, run, nil, func(s *compose.Service) {
		if owner, ok := strings.CutPrefix(s.Config.NetworkMode, "service:"); ok {
			s.Owner = owner
		}
		if own := s.Setting(labels.Network); own == "false" || own == "none" {
			return
		}
		joined := s.Join(func(n *compose.Network, options compose.ServiceNetwork) {
			if managed[n.Source] == "" {
				s.AddAliases(n, options)
			}
		})
		if joined && s.Run != nil && !s.Run.ServicePorts {
			s.Unset(labels.Publish)
		}
		delete(s.Labels, labels.DNS) // Docker's embedded DNS server already forwards to the service's `dns` servers.
		var labelled []string
		for _, n := range s.Networks {
			if managed[n.Source] == "" && !slices.Contains(labelled, n.Name) {
				labelled = append(labelled, n.Name)
			}
		}
		if s.Labels[labels.Network] = strings.Join(labelled, ","); len(labelled) == 0 || s.Labels[labels.Network] == s.Config.Labels[labels.Network] {
			delete(s.Labels, labels.Network)
		}
	})
}

// override generates the compose override file that Docker merges over the user's files. It calls more() to get extra
// YAML lines for each service. The keys of `managed` are the Docker networks that the agent manages. The file declares
// these networks external, because compose warns about networks that another program has created.
func override(p *compose.Project, run *compose.OneOff, managed map[string]string, more func(*compose.Service) []string) []byte {
	b := bytes.NewBufferString(compose.OverrideHeader)
	newPlan(p, run, managed).WriteServices(b, func(s *compose.Service) []string { return append(more(s), compose.LabelLines(s.Labels)...) })
	heading := "networks:\n"
	for _, key := range slices.Sorted(maps.Keys(p.Networks)) {
		if n := p.Networks[key]; !n.External && managed[n.Name] != "" {
			fmt.Fprintf(b, "%s  %s: !override {name: %s, external: true}\n", heading, compose.Key(key), compose.Value(n.Name))
			heading = ""
		}
	}
	return b.Bytes()
}

// elsewhereProfile is the name prefix of the profiles that disable the services of other machines. Each service gets a
// separate profile, because naming a service on the command line enables that service's whole profile.
const elsewhereProfile = "elsewhere-"

// selection returns a callback for override() that disables every service whose name is not in the `here` list. The
// callback also makes dependencies on the disabled services optional. If split is false, it generates no lines.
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

// withoutDependencies returns the override lines that clear a service's depends_on, so that `down SERVICE` does not
// also remove the dependent services.
func withoutDependencies(s *compose.Service) []string {
	if len(s.Config.DependsOn) == 0 {
		return nil
	}
	return []string{"depends_on: !reset null"}
}
