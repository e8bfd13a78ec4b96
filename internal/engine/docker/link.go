package docker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine/compose"
)

// leaveLinksToDocker removes `links` and `external_links` from the in-memory project where Docker can resolve them
// alone. This applies if a service's container already exists without the label stellar.io/links, and all link targets
// are on this machine.
//
// Stellar normally copies the links into that label, so that they work across machines. Here the label is not needed,
// and adding it would make compose recreate the container.
func (c *Compose) leaveLinksToDocker(ctx context.Context, project *compose.Project) {
	local, _ := c.unlabelledLinks(ctx, project)
	for _, existing := range local {
		// The label is generated from these two fields, so clearing them keeps it out of the override file.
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

// linksToOtherProfile reports whether a local service links to a service that the compose profiles keep off this
// machine. It is false unless the project uses profiles to assign services to machines.
//
// Such a link works only through the container label stellar.io/links, so the caller must save that label in an
// override file. The result is true even if no machine runs the target yet, because Docker cannot add the label to the
// container later.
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
