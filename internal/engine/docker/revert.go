package docker

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/project"
)

// Reversion is the result of `stellar docker revert`.
type Reversion struct {
	api.DockerConversionResult
	DryRun bool `json:"dryRun"`
	// Disconnected lists the networks that Revert disconnects from the cluster.
	Disconnected []api.DockerConnectionOutcome `json:"disconnected,omitempty"`
	// Overrides are the files that Stellar has saved in the directories of this machine's projects.
	Overrides []string `json:"overrides,omitempty"`
	// Unlocated lists the multi-machine projects that Revert could not check for leftover override files. Revert finds
	// a project's directory through container labels, and these projects have no container on this machine.
	Unlocated []string `json:"unlocated,omitempty"`
	// Elsewhere lists, for each of this machine's projects, the services that are assigned only to other machines.
	Elsewhere []RemoteServices `json:"elsewhere,omitempty"`
}

// RemoteServices lists the services that a project runs on another machine. There is one value per project and machine.
//
// The agent may know that a project was split across machines without knowing which machines. Only Project is set in
// that case.
type RemoteServices struct {
	Project  string   `json:"project"`
	Node     string   `json:"node,omitempty"`
	Services []string `json:"services,omitempty"`
}

// Revert asks the agent to restore the original settings of all managed Docker networks, and to disconnect all connected
// networks. The user must first confirm the effects on running containers.
// Revert does not edit project files or run compose.
//
// The docker argument is the path of the Docker CLI.
func Revert(ctx context.Context, env *engine.Env, cl *client.Client, docker string, dryRun bool) (r Reversion, err error) {
	inDocker, err := listNetworks(ctx, docker)
	if err != nil {
		return r, err
	}
	call := api.DockerConversion{Action: api.DockerRevert, HostNetworkID: inDocker["host"].id}
	if r.DockerConversionResult, err = previewReplacingMACs(ctx, env, cl, docker, &call); err != nil {
		return r, err
	}
	containers, err := projectContainers(ctx, docker, "")
	if err != nil {
		return r, err
	}
	placements, _, err := compose.Placements(ctx, env, cl)
	if err != nil {
		env.Warn("cannot tell which services are on other machines: %v", err)
	}
	r.DryRun, r.Overrides, r.Elsewhere = dryRun, savedOverrides(containers), remoteServices(placements)
	r.Unlocated = unlocatedProjects(placements, containers)
	if err := warnDiscoveryReaders(ctx, env, cl, docker, ""); err != nil {
		env.Warn("cannot tell whether a proxy reads a discovery socket: %v", err)
	}
	if err := warnOfLostExits(ctx, env, cl); err != nil {
		env.Warn("cannot tell whether a network has an exit: %v", err)
	}
	plan, err := cl.DisconnectDocker(ctx, api.DockerDisconnection{DryRun: true})
	if err != nil {
		return r, err
	}
	actions := disconnectActions(plan)
	var restarts []api.DockerContainer
	for _, n := range r.Networks {
		restarts = append(restarts, n.Restarts...)
	}
	if len(restarts) > 0 {
		actions = append(actions, "restart "+containerNames(restarts)+", and disconnect them from other machines")
	}
	report, err := Connector{Env: env, DryRun: dryRun}.carryOut(plan, actions, func() (api.DockerConnectionResult, error) {
		return cl.DisconnectDocker(ctx, api.DockerDisconnection{})
	})
	r.Disconnected = report.Networks
	if err != nil || dryRun {
		return r, err
	}
	r.DockerConversionResult, err = convert(ctx, env, cl, call)
	return r, err
}

// savedOverrides finds the override files that Stellar saved for the containers' compose projects. It looks in each
// project's working directory, and in the directory of each compose file.
func savedOverrides(containers []container) []string {
	var files []string
	dirs := map[string]bool{}
	for _, c := range containers {
		dirs[c.Config.Labels[workingDirLabel]] = true
		for file := range strings.SplitSeq(c.Config.Labels[configFilesLabel], ",") {
			if filepath.IsAbs(file) && !strings.HasPrefix(file, engine.MemoryFiles) {
				files, dirs[filepath.Dir(file)] = append(files, file), true
			}
		}
	}
	for dir := range dirs {
		entries, _ := os.ReadDir(dir) // The directory may be gone, or inside the container of a tool such as Portainer.
		for _, e := range entries {
			if extension := strings.ToLower(filepath.Ext(e.Name())); extension == ".yaml" || extension == ".yml" {
				files = append(files, filepath.Join(dir, e.Name()))
			}
		}
	}
	slices.Sort(files)
	return slices.DeleteFunc(slices.Compact(files), func(file string) bool { return !compose.IsOverride(file) })
}

func unlocatedProjects(placements []api.Placement, containers []container) (names []string) {
	for _, p := range placements {
		hasContainer := slices.ContainsFunc(containers, func(c container) bool { return c.Config.Labels[compose.ProjectLabel] == p.Project })
		isOwn := p.Local && !project.IsPlaceholder(p.Project)
		if isOwn && !hasContainer && project.Of(p, placements).Split() {
			names = append(names, p.Project)
		}
	}
	return names
}

func remoteServices(placements []api.Placement) (list []RemoteServices) {
	for _, own := range placements {
		if !own.Local {
			continue
		}
		p := project.Of(own, placements)
		for _, other := range p.Peers() {
			services := slices.DeleteFunc(slices.Clone(other.Services), p.Has)
			if len(services) > 0 {
				list = append(list, RemoteServices{own.Project, other.Node, services})
			}
		}
		if p.Split() && len(p.Peers()) == 0 {
			list = append(list, RemoteServices{Project: own.Project})
		}
	}
	return list
}

// Describe explains the result to the user. It calls say() once for each line of output.
func (r Reversion) Describe(say func(format string, args ...any)) {
	ConnectionReport{api.DockerConnectionResult{Networks: r.Disconnected}, r.DryRun}.Describe(say)
	if len(r.Networks)+len(r.Disconnected) == 0 {
		say("No network of Docker has Stellar's addresses.")
	}
	for _, n := range r.Networks {
		switch {
		case n.Managed: // The network was not reverted, which Reversion.Err reports.
		case r.DryRun:
			say("Network %s would return to Docker, which restarts %s.", n.Name, containerNames(n.Restarts))
		case !n.OriginalSubnet.IsValid():
			say("Network %s has Docker's defaults, with addresses in %s.", n.Name, n.Subnet)
		case n.OriginalSubnet != n.Subnet:
			say("Network %s has addresses in %s, because its original subnet %s is taken.", n.Name, n.Subnet, n.OriginalSubnet)
		default:
			say("Network %s has its original settings, with addresses in %s.", n.Name, n.Subnet)
		}
	}
	for _, name := range r.Placeholders {
		say("Keep the empty network %s. Some containers need it to start, until you recreate them.", name)
	}
	for _, e := range r.Elsewhere {
		if e.Node == "" {
			say("Project %s had services on other machines. This command does not start them here.", e.Project)
		} else {
			say("Project %s has services on %s, which this command does not start here: %s.", e.Project, e.Node, strings.Join(e.Services, ", "))
		}
	}
	for _, path := range r.Overrides {
		say("Stellar's override %s remains. Once you delete it, `docker compose up` starts all services of its project here.", path)
	}
	for _, name := range r.Unlocated {
		say("Project %s has no container here. Look for Stellar's compose.override.yaml in its directory.", name)
	}
}

// Err describes the networks that were not reverted, and the containers that did not start again.
func (r Reversion) Err() error {
	var blocked []string
	var fix string
	for _, n := range r.Networks {
		if n.Managed {
			blocked = append(blocked, "network "+n.Name+" keeps Stellar's addresses, because "+n.Blocked)
			fix = cmp.Or(fix, n.BlockedHint)
		}
	}
	problems := strings.Join(slices.Concat(blocked, r.Failures), "; ")
	switch {
	case len(blocked) > 0:
		return api.Errorf(api.CodeConflict, "%s", problems).WithHint(fix)
	case len(r.Failures) > 0:
		return api.Errorf(api.CodeInternal, "%s", problems)
	}
	return nil
}
