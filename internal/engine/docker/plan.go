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

// dnsLabel holds the name servers that override was given, joined by commas. A later call
// repeats them, so that neither a missing agent nor a new resolver of the host recreates containers.
const dnsLabel = "io.stellar.compose.dns"

// maxServers is how many name servers Docker's embedded resolver forwards to.
const maxServers = 3

// newPlan sets the labels for what other machines need to know. All else stays Docker's, also the
// addresses and options of its networks. run is nil unless the verb is `run`.
func newPlan(p *compose.Project, run *compose.OneOff) *compose.Plan {
	return compose.NewPlan(p, run, nil, func(s *compose.Service) {
		if owner, ok := strings.CutPrefix(s.Config.NetworkMode, "service:"); ok {
			s.Owner = owner
		}
		if own := s.Setting(labels.Network); own != "false" && own != "none" && s.Join(s.AddAliases) && s.Run != nil && !s.Run.ServicePorts {
			s.Unset(labels.Publish)
		}
	})
}

// override returns the file that Docker merges over the user's. servers are Stellar's DNS server,
// followed by those that Docker's resolver asks while that is down; none leaves DNS as it is. more
// returns further lines for each service.
func override(p *compose.Plan, servers []string, more func(*compose.Service) []string) []byte {
	b := bytes.NewBufferString(compose.OverrideHeader)
	if len(p.Services(nil, false)) == 0 {
		b.WriteString("services: {}\n")
	}
	p.WriteServices(b, func(s *compose.Service) []string {
		if len(servers) == 0 || len(s.Networks) == 0 || s.Setting(labels.DNS) == "false" {
			return append(more(s), compose.LabelLines(s.Labels)...)
		}
		all := maps.Clone(s.Labels)
		all[dnsLabel] = strings.Join(servers, ",")
		return slices.Concat(more(s), compose.LabelLines(all), []string{dnsLine(s, servers)})
	})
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

// dnsLine puts Stellar's server before the service's own, or else before the other servers.
func dnsLine(s *compose.Service, servers []string) string {
	line := "dns: "
	if len(s.Config.DNS) > 0 {
		line, servers = "dns: !override ", append([]string{servers[0]}, s.Config.DNS...)
	}
	var quoted []string
	for _, server := range servers {
		if text := compose.Value(server); len(quoted) < maxServers && !slices.Contains(quoted, text) {
			quoted = append(quoted, text)
		}
	}
	return line + "[" + strings.Join(quoted, ", ") + "]"
}
