package docker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine/compose"
)

// leaveLinksToDocker keeps compose from needlessly recreating containers that use `links`.
//
// Stellar copies a service's links into the label stellar.io/links, so that they work across machines. But a new label
// makes compose recreate the container, and Docker can resolve local links without help.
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
			// Hide the links from Stellar, so that it adds no label to the existing container.
			s.Links, s.ExternalLinks = nil, nil
			project.Services[existing.service()] = s
		}
	}
}

// linksToOtherProfile reports whether a local service has a `links` target that this machine does not run.
//
// Stellar resolves such a link through the container's label stellar.io/links. Docker cannot add a label to an existing
// container, so the label must be set now, even if no machine runs the target yet.
//
// The check applies only to projects that use compose profiles to assign services to machines.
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
