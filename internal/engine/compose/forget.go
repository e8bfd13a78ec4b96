package compose

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project"
)

// ForgetHint returns a hint that suggests `stellar service forget` for the project.
func ForgetHint(name string) string {
	return "if you have deleted the project, type `stellar service forget " + shellescape.Quote(name) + "`"
}

// Forget removes the named project from this machine. It works even if the project's compose files are gone.
//
// The node leaves the networks that only this project has used, and then deletes its record of the project's services.
// Forget refuses while the project has a container here. After a failure, the call can be repeated.
func Forget(ctx context.Context, env *engine.Env, cl *client.Client, name string) error {
	all, err := cl.Placements(ctx)
	if err != nil {
		return err
	}
	p := project.Of(project.Local(name, all), all)
	if !p.Own.Recorded && !p.IsActive() {
		var known []string
		for _, placement := range all {
			if !project.IsPlaceholder(placement.Project) {
				known = append(known, placement.Project)
			}
		}
		return api.Errorf(api.CodeNotFound, "this machine has no project %s", name).
			WithHint(input.Suggest(name, known, "`stellar service ls` shows each project's machines; type the command there"))
	}
	if err := refuseContainers(ctx, cl, name); err != nil {
		return err
	}
	if len(p.Peers()) > 0 && len(p.Own.Volumes) > 0 {
		env.Warn("the project's other machines will no longer know that the data of %s is here, and may start an empty copy", strings.Join(p.Own.Volumes, ", "))
		if err := env.Confirm("forget the project " + name); err != nil {
			return err
		}
	}
	if err := leaveUnused(ctx, env, cl, p.Own, all); err != nil {
		return err
	}
	return cl.ChangePlacement(ctx, api.PlacementChange{Project: name, Forget: true})
}

// refuseContainers returns an error if the named project has, or may have, a container on this machine.
func refuseContainers(ctx context.Context, cl *client.Client, name string) error {
	list, err := cl.Services(ctx, name)
	if err != nil {
		return err
	}
	byEngine := map[string][]string{}
	for _, s := range list.Items {
		engineName := "docker"
		switch {
		case !s.Local || s.State == api.ServiceAbsent:
			continue
		case s.Container == "":
			return api.Errorf(api.CodeConflict, "cannot tell whether project %s still has containers: %s", name, s.Reason).
				WithHint("start the container engine, and repeat the command")
		case s.Namespace != dockerstate.Namespace:
			engineName = "nerdctl --namespace " + shellescape.Quote(s.Namespace)
		}
		byEngine[engineName] = append(byEngine[engineName], shellescape.Quote(s.Name))
	}
	if len(byEngine) == 0 {
		return nil
	}
	var commands []string
	for _, engineName := range slices.Sorted(maps.Keys(byEngine)) {
		commands = append(commands, fmt.Sprintf("%s stop %s && %[1]s rm %[2]s", engineName, strings.Join(byEngine[engineName], " ")))
	}
	return api.Errorf(api.CodeConflict, "project %s still has containers on this machine", name).
		WithHint("remove them with `" + strings.Join(commands, " && ") + "`, and repeat the command")
}

// leaveUnused takes this node out of the project's own networks, and out of the networks that it has borrowed from other
// projects. The node stays in each network that something else on this machine still needs.
func leaveUnused(ctx context.Context, env *engine.Env, cl *client.Client, own api.Placement, all []api.Placement) error {
	before, grants, err := cl.Networks(ctx)
	if err != nil {
		return err
	}
	// Ignore the error, because ListDocker always fails on a machine without Docker. That is also safe if dockerd is
	// merely stopped, because the agent removes the leftover Stellar-managed networks later.
	inDocker, _ := cl.ListDocker(ctx, "")
	for _, n := range before {
		if n.Project != own.Project && !slices.Contains(own.Uses, n.Project) {
			continue
		}
		left := false
		if !isNeededByOthers(n, own, all) {
			if left, err = leaveIfEmpty(ctx, env, cl, n, inDocker); err != nil {
				return err
			}
		}
		if !left && n.Project == own.Project {
			env.Warn("keeping the network %s, which other projects or containers on this machine may need", n.Name)
		}
	}
	after, _, err := cl.Networks(ctx)
	if err != nil {
		return err
	}
	for _, n := range before {
		if _, exists := NetworkNamed(after, n.Name); !exists && n.Exit != "" {
			env.Warn("the exit %s stays for a new network called %s; to remove it, on a control node: stellar network set %[2]s --exit none", n.Exit, n.Name)
		}
	}
	for _, g := range grants {
		_, hasSource := NetworkNamed(after, g.From)
		_, hasTarget := NetworkNamed(after, g.To)
		if !hasSource || !hasTarget {
			env.Warn("the grant from %s to %s has ended with the network", g.From, g.To)
		}
	}
	return nil
}

// isNeededByOthers reports whether a local project other than own may use the network at its next start.
func isNeededByOthers(n api.Network, own api.Placement, all []api.Placement) bool {
	return slices.ContainsFunc(all, func(other api.Placement) bool {
		// other.Uses shows that the other project borrows some network from n's project, but not which one.
		// other.Networks has the names, but is empty while none of that project's services run. If it is empty, assume
		// that n is needed.
		mayBeBorrowed := len(other.Networks) == 0 || slices.Contains(other.Networks, n.Name)
		borrows := slices.Contains(other.Uses, n.Project) && mayBeBorrowed
		isOtherLocal := other.Local && other.Project != own.Project
		needs := borrows || other.Project == n.Project
		return isOtherLocal && needs
	})
}

// leaveIfEmpty removes this node from a project's network. Stellar also stops managing the corresponding Docker
// network. If a local container still uses the network, the node stays and leaveIfEmpty returns false.
func leaveIfEmpty(ctx context.Context, env *engine.Env, cl *client.Client, n api.Network, inDocker []api.DockerNetwork) (left bool, err error) {
	var docker api.DockerNetwork
	if i := slices.IndexFunc(inDocker, func(d api.DockerNetwork) bool { return d.Network == n.Name }); i >= 0 {
		docker = inDocker[i]
	}
	if len(docker.Containers)+len(docker.Stopped) > 0 {
		return false, nil
	}
	specs := []api.DockerNetworkSpec{{Name: docker.Name, Network: n.Name}}
	if docker.State == api.DockerConnected {
		if _, err := cl.DisconnectDocker(ctx, api.DockerDisconnection{Networks: specs}); err != nil {
			return false, err
		}
	}
	if down, err := cl.DownProject(ctx, n.Project, n.Name); err != nil || len(down.Kept) > 0 {
		return false, err
	}
	if docker.State == api.DockerManaged {
		_, err = env.ConvertDocker(ctx, cl, api.DockerConversion{Action: api.DockerRelease, Networks: specs})
	}
	return true, err
}
