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
	if c.needsOverride(project) || !slices.ContainsFunc(slices.Collect(maps.Values(project.Services)), hasLinks) {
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

// linksToOtherProfile reports whether profiles place the project, and one of this machine's services links to a service
// that this machine does not run. Another machine may start that target at any time, so the link needs its label even
// before the project is split.
func (c *Compose) linksToOtherProfile(project *compose.Project) bool {
	share := c.cluster.Share
	if c.alone || !share.ByProfiles() {
		return false
	}
	for _, name := range share.Here() {
		for _, link := range project.Services[name].Links {
			if target, _, _ := strings.Cut(link, ":"); !slices.Contains(share.Here(), target) {
				return true
			}
		}
	}
	return false
}
