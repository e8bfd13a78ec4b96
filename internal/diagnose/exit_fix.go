package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// This file words the fixes that change a container in a network with an exit.

func (m exitMember) isDocker() bool {
	return dockerstate.PlainNamespace(m.endpoint.Key.Namespace) == dockerstate.Namespace
}

// inspect asks dockerd for the container's settings. They are zero for another engine, and if dockerd does not answer.
func (m exitMember) inspect(ctx context.Context, p *parts) (s dockerstate.Inspected) {
	if !m.isDocker() {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	s, _ = p.Directory.Inspect(ctx, m.endpoint.Key.ID)
	return s
}

// service returns the container's compose service, or "".
func (m exitMember) service(s dockerstate.Inspected) string {
	if m.endpoint.Names.Project == "" {
		return ""
	}
	return labels.Printable(cmp.Or(s.Config.Labels["com.docker.compose.service"], m.endpoint.Service))
}

// editService words a change to the container's compose service.
func (m exitMember) editService(s dockerstate.Inspected, addition string) string {
	isManaged := slices.ContainsFunc(m.endpoints, func(e agent.Endpoint) bool {
		return e.DockerAddress.IsValid() && strings.HasPrefix(e.Network, e.Names.Project+"-")
	})
	up := "stellar compose up -d"
	if m.isDocker() && !isManaged {
		up = "docker compose up -d"
	}
	return fmt.Sprintf("in the compose file of %s, give the service %s %s, and type `%s`", labels.Printable(m.endpoint.Names.Project), m.service(s), addition, up)
}
