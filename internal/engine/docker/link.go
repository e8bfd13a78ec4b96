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
	local, _ := c.unlabelledLinks(ctx, project)
	for _, existing := range local {
		// Hide the links from Stellar, so that it adds no label to the existing container.
		s := project.Services[existing.service()]
		s.Links, s.ExternalLinks = nil, nil
		project.Services[existing.service()] = s
	}
}

// unlabelledLinks finds the existing containers that use a link alias but lack the label stellar.io/links. It returns
// them in two groups:
//   - local: all link targets are on this machine, so Docker can resolve them.
//   - remote: some link target is not on this machine, so the container needs the label.
func (c *Compose) unlabelledLinks(ctx context.Context, project *compose.Project) (local, remote []container) {
	hasLinks := func(s compose.ServiceConfig) bool {
		return len(aliasedTargets(slices.Concat(s.Links, s.ExternalLinks))) > 0
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(project.Services)), hasLinks) {
		return nil, nil
	}
	// Errors leave the lists empty. If dockerd is down, the compose command reports that later.
	containers, _ := projectContainers(ctx, c.path, project.Name)
	localNames, _ := c.docker(ctx, "ps", "--all", "--format", "{{.Names}}")
	isRemoteContainer := func(name string) bool { return !slices.Contains(strings.Fields(localNames), name) }
	isRemoteService := func(name string) bool {
		return c.needsOverride(project) && !slices.Contains(c.cluster.Local.Here(), name)
	}
	for _, existing := range containers {
		switch s := project.Services[existing.service()]; {
		case !hasLinks(s) || existing.Config.Labels[labels.Links] != s.Labels[labels.Links]:
		case slices.ContainsFunc(aliasedTargets(s.Links), isRemoteService), slices.ContainsFunc(aliasedTargets(s.ExternalLinks), isRemoteContainer):
			remote = append(remote, existing)
		default:
			local = append(local, existing)
		}
	}
	return local, remote
}

// aliasedTargets returns the targets of the links that define an alias. Other links need no label.
func aliasedTargets(links []string) (targets []string) {
	for _, link := range links {
		if target, alias, hasAlias := strings.Cut(link, ":"); hasAlias && alias != target {
			targets = append(targets, target)
		}
	}
	return targets
}

// linksToOtherProfile reports whether a local service has a `links` target that this machine does not run.
//
// Stellar resolves such a link through the container's label stellar.io/links. Docker cannot add a label to an existing
// container, so the label must be set now, even if no machine runs the target yet.
//
// The check applies only to projects that use compose profiles to assign services to machines.
func (c *Compose) linksToOtherProfile(project *compose.Project) bool {
	local := c.cluster.Local
	if c.alone || !local.ByProfiles() {
		return false
	}
	for _, name := range local.Here() {
		for _, link := range project.Services[name].Links {
			if target, _, _ := strings.Cut(link, ":"); !slices.Contains(local.Here(), target) {
				return true
			}
		}
	}
	return false
}
