package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/docker/plainnet"
	"stellar.io/stellar/internal/project"
)

// dependsOnLabel lists a container's dependencies as SERVICE:CONDITION:RESTART, separated by commas.
const dependsOnLabel = "com.docker.compose.depends_on"

// Unconnected holds the dependencies between machines that fail because a network is plain on one of them.
type Unconnected struct {
	gaps  []plainnet.Gap
	notes []string // the projects whose dependencies could not be read
}

// dependency is an entry of a service's depends_on.
type dependency struct{ service, on string }

// FindUnconnected looks for services that depend on a service of another machine, and lack a connected network to it.
// It covers the projects that have Docker containers on this machine. `docker` is the path of the docker program, or ""
// if Docker is not installed.
//
// The agent cannot run this check. Compose omits a dependency from a container's labels if the other service is
// disabled on this machine, so only the compose files have it.
func FindUnconnected(ctx context.Context, cl *client.Client, docker string) (u Unconnected) {
	if docker == "" {
		return u
	}
	// These calls fail if the agent has not joined a cluster. There is then nothing to check.
	list, _ := cl.Services(ctx, "")
	gaps := plainnet.Of(list).InProjects()
	if len(gaps) == 0 {
		return u
	}
	placements, _ := cl.Placements(ctx)
	return selectDependencies(gaps, func(name string) (map[dependency]bool, error) {
		isLocal := func(c api.ContainerNetworks) bool { return c.Local && c.Project == name }
		if !slices.ContainsFunc(list.DockerContainers, isLocal) {
			return nil, nil
		}
		return readDependencies(ctx, docker, project.Local(name, placements))
	})
}

// selectDependencies keeps the gaps whose client depends on the server. It calls read once for each project, and uses
// a partial result too.
func selectDependencies(gaps []plainnet.Gap, read func(project string) (map[dependency]bool, error)) (u Unconnected) {
	byProject := map[string]map[dependency]bool{}
	for _, g := range gaps {
		name := g.Client.Project
		if _, known := byProject[name]; !known {
			dependencies, err := read(name)
			byProject[name] = dependencies
			if err != nil {
				u.notes = append(u.notes, fmt.Sprintf("whether project %s depends on its services on other machines: %v", name, err))
			}
		}
		if byProject[name][dependency{g.Client.Service, g.Server.Service}] {
			u.gaps = append(u.gaps, g)
		}
	}
	return u
}

// readDependencies returns the dependencies in a project's compose files and in its local containers' labels. If the
// files are unreadable, it returns the labels' dependencies, and an error.
func readDependencies(ctx context.Context, docker string, own api.Placement) (map[dependency]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*engine.CallTimeout)
	defer cancel()
	containers, err := projectContainers(ctx, docker, own.Project)
	if err != nil || len(containers) == 0 {
		return nil, err
	}
	dependencies := map[dependency]bool{}
	for _, c := range containers {
		for entry := range strings.SplitSeq(c.Config.Labels[dependsOnLabel], ",") {
			on, _, _ := strings.Cut(entry, ":")
			dependencies[dependency{c.service(), on}] = true
		}
	}
	services, err := readServices(ctx, docker, own, containers[0])
	for name, service := range services {
		for on := range service.DependsOn {
			dependencies[dependency{name, on}] = true
		}
	}
	return dependencies, err
}

// readServices returns the services in a project's compose files. If Stellar has not recorded these files, it takes
// them from one of the project's containers. The result is empty if that container names no files either.
func readServices(ctx context.Context, docker string, own api.Placement, c container) (map[string]compose.ServiceConfig, error) {
	files := filesOf(own)
	if files == nil {
		files = c.composeFiles()
	}
	if len(files.Files) == 0 {
		return map[string]compose.ServiceConfig{}, nil
	}
	text, err := configAsOwner(ctx, docker, own.Project, files)
	if err != nil {
		return nil, err
	}
	parsed, err := compose.Parse(text)
	if err != nil {
		return nil, err
	}
	return parsed.Services, nil
}

// composeFiles returns the files from which compose has created the container.
func (c container) composeFiles() *api.ComposeFiles {
	paths := func(label string) []string {
		return strings.FieldsFunc(c.Config.Labels[label], func(r rune) bool { return r == ',' })
	}
	return &api.ComposeFiles{Directory: c.Config.Labels[workingDirLabel], Files: paths(configFilesLabel), EnvFiles: paths(envFilesLabel)}
}

// AddTo adds one error for each plain network to the report, unless the report already has a finding for that cause.
func (u Unconnected) AddTo(report *api.CheckReport) {
	report.Notes = append(report.Notes, u.notes...)
	for _, g := range u.gaps {
		if slices.ContainsFunc(report.Items, func(f api.CheckFinding) bool { return explainsGap(f, g) }) {
			continue
		}
		finding := api.CheckFinding{
			Node: g.Plain.Node, Code: cause.DockerNetwork, Severity: api.SeverityError, Subject: g.Network, Mend: g.Fix(),
			Message: fmt.Sprintf("the service %s of project %s on %s does not reach %s on %s, on which it depends: %s",
				g.Client.Service, g.Client.Project, g.Client.Node, g.Server.Service, g.Server.Node, g.Cause()),
		}
		afterErrors := slices.IndexFunc(report.Items, func(f api.CheckFinding) bool { return f.Severity != api.SeverityError })
		if afterErrors < 0 {
			afterErrors = len(report.Items)
		}
		report.Items = slices.Insert(report.Items, afterErrors, finding)
	}
}

// explainsGap reports whether a finding is about the plain network of a gap, or about the container in that network.
func explainsGap(f api.CheckFinding, g plainnet.Gap) bool {
	c := g.Plain
	switch {
	case f.Node != c.Node:
		return false
	case f.Code == cause.DockerNetwork:
		return f.Subject == g.Network
	case f.Code == cause.ComposeOverride:
		return f.Subject == c.Namespace+"/"+c.Container || strings.HasPrefix(f.Subject, c.Project+"/")
	}
	return false
}
