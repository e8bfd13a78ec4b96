package docker

import (
	"bytes"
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
		if own := s.Setting(labels.Network); own != "false" && own != "none" && s.Join(s.AddAliases) && s.Run != nil && !s.Run.ServicePorts {
			s.Unset(labels.Publish)
		}
	})
}

// override returns the file that Docker merges over the user's. servers are Stellar's DNS server,
// followed by those that Docker's resolver asks while that is down; none leaves DNS as it is.
func override(p *compose.Plan, servers []string) []byte {
	b := bytes.NewBufferString(compose.OverrideHeader)
	if len(p.Services(nil, false)) == 0 {
		b.WriteString("services: {}\n")
	}
	p.WriteServices(b, func(s *compose.Service) []string {
		if len(servers) == 0 || len(s.Networks) == 0 || s.Setting(labels.DNS) == "false" {
			return compose.LabelLines(s.Labels)
		}
		all := maps.Clone(s.Labels)
		all[dnsLabel] = strings.Join(servers, ",")
		return append(compose.LabelLines(all), dnsLine(s, servers))
	})
	return b.Bytes()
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
