package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/runline"
)

// container is what `docker inspect` prints.
type container struct {
	ID, Name, Created string
	State             struct{ Running bool }
	Config            struct{ Labels map[string]string }
	HostConfig        struct {
		NetworkMode string
		AutoRemove  bool
	}
	NetworkSettings struct {
		Networks map[string]struct{ Aliases, Links []string }
	}
}

func (c container) name() string { return strings.TrimPrefix(c.Name, "/") }

// withSidecars returns the container, followed by those of all that share its network namespace.
func (c container) withSidecars(all []container) []container {
	group := []container{c}
	for _, other := range all {
		if other.HostConfig.NetworkMode == "container:"+c.ID {
			group = append(group, other)
		}
	}
	return group
}

// usersOf returns a network of Docker and its containers, running or not, oldest first.
func (c *Compose) usersOf(ctx context.Context, name string) (n network, users []container, err error) {
	if n, err = c.inspectNetwork(ctx, name); err == nil {
		users, err = c.containers(ctx, "--all", "--filter", "network="+name)
	}
	return n, users, err
}

// containers inspects those that `docker ps` lists with the flags, and returns them oldest first.
func (c *Compose) containers(ctx context.Context, flags ...string) (list []container, err error) {
	out, err := c.docker(ctx, append([]string{"ps", "--quiet", "--no-trunc"}, flags...)...)
	if ids := strings.Fields(out); err == nil && len(ids) > 0 {
		if out, err = c.docker(ctx, append([]string{"container", "inspect"}, ids...)...); err == nil {
			err = json.Unmarshal([]byte(out), &list)
		}
	}
	slices.SortFunc(list, func(a, b container) int { return cmp.Compare(a.Created, b.Created) })
	return list, err
}

// replaceNetwork moves containers into the network that create makes in place of an old one, whose subnet Docker cannot change.
// They keep their volumes and files. Those that ran are started again, also after an error.
func (c *Compose) replaceNetwork(ctx context.Context, old network, users []container, create func() error) (err error) {
	all, err := c.containers(ctx, "--all")
	if err != nil {
		return err
	}
	if err := c.refuseStranded(old, users, all); err != nil {
		return err
	}
	var running, startable, names []string
	for _, candidate := range all { // a sidecar is younger than the container whose network it shares
		owner, _ := strings.CutPrefix(candidate.HostConfig.NetworkMode, "container:")
		if !candidate.State.Running || !slices.ContainsFunc(users, func(u container) bool { return u.ID == candidate.ID || u.ID == owner }) {
			continue
		}
		if candidate.HostConfig.AutoRemove {
			return api.Errorf(api.CodeConflict, "network %s has to be replaced, and the stop would remove the container %s", old.Name, candidate.name()).
				WithHint("repeat the command when that container has ended")
		}
		running, names = append(running, candidate.ID), append(names, candidate.name())
		if !slices.ContainsFunc(users, func(u container) bool {
			return u.HostConfig.NetworkMode == old.ID && (u.ID == candidate.ID || u.ID == owner)
		}) {
			startable = append(startable, candidate.ID)
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // a signal must not leave the containers stopped
	if len(running) > 0 {
		c.env.Say("Restarting %s in a new network %s.", strings.Join(names, ", "), old.Name)
		_, err = c.docker(ctx, append([]string{"stop"}, running...)...)
		defer func() {
			if len(running) > 0 {
				_, startErr := c.docker(ctx, append([]string{"start"}, running...)...)
				err = errors.Join(err, startErr)
			}
		}()
	}
	if err == nil {
		err = c.removeNetwork(ctx, old.Name)
	}
	if err != nil {
		return err
	}
	running = startable
	c.recreateBound(old, users, all)
	return errors.Join(create(), c.reconnect(ctx, old.Name, users))
}

// recreateBound has compose create the containers again that name a removed network by its id, as some versions do for an
// external one. Docker cannot start them.
func (c *Compose) recreateBound(old network, users, all []container) {
	for _, user := range users {
		switch {
		case user.HostConfig.NetworkMode != old.ID:
		case !c.recreates(user):
			c.env.Warn("Docker cannot start %s in the new network %s; %s", user.name(), old.Name, recreateHint(user.withSidecars(all)...))
		case !slices.Contains(c.line.Rest, "--force-recreate"):
			c.line.Rest = append([]string{"--force-recreate"}, c.line.Rest...)
		}
	}
}

// recreates reports whether the command line can create a container again.
func (c *Compose) recreates(user container) bool {
	service, named := user.Config.Labels["com.docker.compose.service"], c.line.Services()
	selected := user.Config.Labels[composeProjectLabel] == c.plan.Project && (len(named) == 0 || slices.Contains(named, service))
	return selected && c.line.Verb == "up" && !slices.Contains(c.line.Rest, "--no-recreate")
}

// refuseStranded returns an error if a running container would stay down after the replacement of its network.
func (c *Compose) refuseStranded(old network, users, all []container) error {
	var names []string
	var stranded []container
	for _, user := range users {
		if !user.State.Running || user.HostConfig.NetworkMode != old.ID || c.recreates(user) {
			continue
		}
		for _, member := range user.withSidecars(all) {
			if member.State.Running {
				names, stranded = append(names, member.name()), append(stranded, member)
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	return api.Errorf(api.CodeConflict, "network %s has to be replaced, and Docker could not start %s in the new one; nothing was stopped", old.Name, strings.Join(names, ", ")).
		WithHint("type `docker stop " + strings.Join(names, " ") + "`, and repeat this command; then " + recreateHint(stranded...))
}

// recreateHint says how the user creates the containers again, with one command for each project. The command
// names the services, because compose would otherwise skip those with a profile and start those that did not run.
func recreateHint(containers ...container) string {
	type project struct{ name, dir string }
	services := map[project][]string{}
	var hints []string
	for _, c := range containers {
		p := project{c.Config.Labels[composeProjectLabel], c.Config.Labels["com.docker.compose.project.working_dir"]}
		if p.dir == "" {
			hints = append(hints, "create "+c.name()+" again")
			continue
		}
		services[p] = append(services[p], runline.Quote(c.Config.Labels["com.docker.compose.service"]))
	}
	for p, names := range services {
		slices.Sort(names)
		hints = append(hints, fmt.Sprintf("type `docker compose -p %s up -d --force-recreate --no-deps %s` in %q (with your -f flags, if any)",
			runline.Quote(p.name), strings.Join(slices.Compact(names), " "), p.dir))
	}
	slices.Sort(hints)
	return strings.Join(hints, "; ")
}

// removeNetwork removes a network of Docker, unless the agent has been faster.
func (c *Compose) removeNetwork(ctx context.Context, name string) error {
	_, err := c.docker(ctx, "network", "rm", "--force", "--", name)
	return err
}

// reconnect connects stopped containers to the network with a name. They know an earlier one by its id, and could not start.
func (c *Compose) reconnect(ctx context.Context, name string, users []container) (errs error) {
	for _, user := range users {
		args, endpoint := []string{"network", "connect"}, user.NetworkSettings.Networks[name]
		for _, alias := range endpoint.Aliases {
			args = append(args, "--alias="+alias)
		}
		for _, link := range endpoint.Links {
			args = append(args, "--link="+link)
		}
		_, _ = c.docker(ctx, "network", "disconnect", "--force", "--", name, user.ID) // not every version of Docker needs that
		_, err := c.docker(ctx, append(args, "--", name, user.ID)...)
		errs = errors.Join(errs, err)
	}
	return errs
}
