package docker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine/compose"
)

// leaveLinksToDocker avoids recreating containers whose `links` Docker already resolves. Stellar normally copies a
// service's links into the label stellar.io/links, and adding a label makes compose recreate the container. The label
// is needed only if a link's target may be on another machine. So if an existing container lacks the label and all its
// targets are local, leaveLinksToDocker deletes the service's links from the parsed project.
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

// linksToOtherProfile reports whether a service of this machine links to a service that this machine does not run. It
// returns false unless the project uses compose profiles to assign services to machines. Another machine may start the
// link's target at any time, so the linking service needs the label stellar.io/links in advance.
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
