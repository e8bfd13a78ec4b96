package docker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine/compose"
)

// leaveLinksToDocker removes from project the `links` that Docker already resolves for an existing container. Otherwise
// the override would add the label stellar.io/links, and the new label would make compose recreate the container. The
// label is needed only if a link's target may be on another machine.
func (c *Compose) leaveLinksToDocker(ctx context.Context, project *compose.Project) {
	hasLinks := func(s compose.ServiceConfig) bool { return len(s.Links)+len(s.ExternalLinks) > 0 }
	if c.selects(project) || !slices.ContainsFunc(slices.Collect(maps.Values(project.Services)), hasLinks) {
		return
	}
	// Errors leave the lists empty. If dockerd is down, the compose command reports that later.
	containers, _ := projectContainers(ctx, c.path, project.Name)
	localNames, _ := c.docker(ctx, "ps", "--all", "--format", "{{.Names}}")
	for _, existing := range containers {
		s, inFile := project.Services[existing.service()]
		if !inFile || existing.Config.Labels[labels.Links] != "" {
			continue
		}
		allLocal := !slices.ContainsFunc(s.ExternalLinks, func(link string) bool {
			target, _, _ := strings.Cut(link, ":")
			return !slices.Contains(strings.Fields(localNames), target)
		})
		if allLocal {
			s.Links, s.ExternalLinks = nil, nil
			project.Services[existing.service()] = s
		}
	}
}
