package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/runtime/compose"
	"stellar.io/stellar/internal/runtime/nerdctl"
	"stellar.io/stellar/internal/runtime/startwatch"
)

// deployment brings services up to date. nerdctl alone would not notice a new image, wait
// for no dependency, kill a container that it replaces, and drop its anonymous volumes. So the deployment decides
// what happens to each service, and nerdctl creates the containers.
type deployment struct {
	*composeCmd
	services         []string            // selected, sorted
	followers        []string            // those of services that nobody asked for: they only follow a dependency
	orphans          []compose.Container // to remove
	scale            map[string]int
	createOnly       bool
	ignoreConditions bool
	watch            *startwatch.Watch // nil: no container needs the agent

	containers []compose.Container // of the project, as of the last refresh
	hashes     map[string]string   // by service
	images     map[string]nerdctl.Image
	replaced   map[string]bool     // services that have been recreated or restarted
	stopped    []compose.Container // for a recreation
	surplus    []compose.Container // stopped; to remove once their successors have their networks
	health     healthChecks
}

func (d *deployment) refresh(ctx context.Context) (err error) {
	d.containers, err = d.composeCmd.containers(ctx)
	d.containers = slices.DeleteFunc(d.containers, func(k compose.Container) bool {
		return slices.ContainsFunc(d.surplus, func(old compose.Container) bool { return old.ID == k.ID })
	})
	return err
}

// addFollowers selects the running dependents of the services, by dependencies that match.
func (d *deployment) addFollowers(match func(service string, dep compose.Dependency) bool) {
	d.followers = d.plan.Dependents(d.services, func(service string, dep compose.Dependency) bool {
		return match(service, dep) && slices.ContainsFunc(replicasOf(d.containers, service), compose.Container.HasProcess)
	})
	d.services = slices.Sorted(slices.Values(slices.Concat(d.services, d.followers)))
}

// deploy returns when the containers have their networks, and a one-off command has ended.
func (d *deployment) deploy(ctx context.Context) error {
	err := d.getImages(ctx)
	if err == nil {
		err = d.remove(ctx, d.orphans)
	}
	if err == nil {
		err = d.inOrder(ctx, d.updateNext)
	}
	if err = d.finish(ctx, err); err != nil {
		d.recover(context.WithoutCancel(ctx))
		return err
	}
	return d.each(ctx, "Removing", d.surplus, "rm", "--force")
}

// recover starts the containers that were stopped for a recreation that has not happened. It names the
// volumes of those that are gone without a successor.
func (d *deployment) recover(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if d.surplus = nil; len(d.stopped) == 0 || d.refresh(ctx) != nil {
		return
	}
	for _, k := range slices.Backward(d.stopped) {
		successor := func(o compose.Container) bool { return o.ID != k.ID && o.HasProcess() }
		switch now := replicasOf(d.containers, k.Service()); {
		case len(now) == 0:
			for target, name := range k.AnonymousVolumes() {
				d.app.warn("the data of service %s at %s is in the volume %s, which no container uses now", k.Service(), target, name)
			}
		case !slices.ContainsFunc(now, successor): // two must not run on one volume
			_, _ = d.client().Output(ctx, "start", k.ID) // fails if it, or its owner, has been replaced
		}
	}
}

// finish waits until the containers have their networks. A rejection takes precedence over err.
func (d *deployment) finish(ctx context.Context, err error) error {
	if errors.Is(err, context.Canceled) {
		err = errInterrupted
	}
	if d.watch == nil {
		return err
	}
	defer d.watch.Close() // what happens to the containers later is not this command's
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), waitTimeout)
	defer cancel()
	ids, listErr := d.client().Running(ctx, projectFilter(d.plan.Project))
	rejected := d.watch.Finish(ctx, ids...)
	for _, warning := range d.watch.Warnings() {
		d.app.warn("%s", warning)
	}
	if listErr != nil {
		d.app.warn("cannot tell whether all containers have their networks: %v", listErr)
	}
	return cmp.Or(rejected, err)
}

// getImages has nerdctl check the services and its flags, and pull or build the images. It then reads
// what the containers are compared with.
func (d *deployment) getImages(ctx context.Context) error {
	if err := d.runCreations(ctx, nil, slices.Concat([]string{"up", "--detach"}, d.line.Flags(), []string{"--"}, d.services)...); err != nil {
		return err
	}
	var names []string
	for _, service := range d.services {
		names = append(names, d.plan.Image(service))
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	images := make([]nerdctl.Image, len(names))
	var group errgroup.Group
	group.SetLimit(4)
	for i, name := range names {
		group.Go(func() error { images[i] = d.client().Image(ctx, name); return ctx.Err() })
	}
	out, err := nerdctl.Client{d.path}.Output(ctx, d.line.Compose(nil, "config", "--hash=*")...)
	err = cmp.Or(group.Wait(), err)
	d.hashes, d.images = map[string]string{}, map[string]nerdctl.Image{}
	for line := range strings.Lines(string(out)) {
		service, hash, _ := strings.Cut(strings.TrimSpace(line), " ")
		d.hashes[service] = hash
	}
	for i, name := range names {
		d.images[name] = images[i]
	}
	return err
}

// runCreations runs a verb of nerdctl with the override for the creations.
func (d *deployment) runCreations(ctx context.Context, creations []compose.Creation, verb ...string) error {
	file, err := memoryFile(d.plan.CreationOverride(creations))
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	return d.runCompose(d.line.Compose([]string{file}, verb...))
}

// create creates containers, and starts them unless createOnly is set. recreateFlag says what happens to existing ones.
func (d *deployment) create(ctx context.Context, recreateFlag string, creations ...compose.Creation) error {
	args := []string{"up", "--detach"}
	if d.createOnly {
		args = []string{"create"}
	}
	args = append(args, "--no-build", "--pull=missing", recreateFlag, "--")
	for _, c := range creations {
		args = append(args, c.Service)
	}
	return d.runCreations(ctx, creations, args...)
}

// createNew creates the containers of services that have none, in one call of nerdctl.
func (d *deployment) createNew(ctx context.Context, services []string) error {
	var creations []compose.Creation
	for _, service := range services {
		creations = append(creations, d.creation(service))
	}
	if err := d.create(ctx, "--no-recreate", creations...); err != nil {
		return err
	}
	return d.refresh(ctx)
}

// isNew reports whether a service needs containers and has none. A one-off command is no service.
func (d *deployment) isNew(service string) bool {
	return len(replicasOf(d.containers, service)) == 0 && d.creation(service).Replicas > 0 && (d.oneOff == nil || service != d.oneOff.Service)
}

func (d *deployment) creation(service string) compose.Creation {
	replicas, scaled := d.scale[service]
	if !scaled {
		replicas = d.plan.Replicas(service)
	}
	if d.keeps(service) && len(replicasOf(d.containers, service)) > 0 && !scaled {
		replicas = len(replicasOf(d.containers, service))
	}
	return compose.Creation{Service: service, Replicas: replicas, Hash: d.hashes[service], Image: d.images[d.plan.Image(service)], Iptables: hasIptables()}
}

// keeps reports whether the service is selected only for the sake of another, and keeps its containers if it can.
func (d *deployment) keeps(service string) bool {
	return d.oneOff != nil || slices.Contains(d.followers, service)
}

// updateNext is the step of up, create and run. Each call of nerdctl loads the whole project, so new services that
// are ready are created together. None of them overtakes an existing service, which may have to release a port first.
func (d *deployment) updateNext(ctx context.Context, pending []string, next int) (done []string, err error) {
	for _, service := range pending[next:] {
		if !d.isNew(service) {
			break
		}
		if ready, _ := d.ready(ctx, service, pending); ready { // an error is reported in the service's own turn
			done = append(done, service)
		}
	}
	if len(done) > 0 {
		return done, d.createNew(ctx, done)
	}
	return []string{pending[next]}, d.update(ctx, pending[next])
}

// update brings one service up to date.
func (d *deployment) update(ctx context.Context, service string) error {
	if d.oneOff != nil && service == d.oneOff.Service {
		return d.runOneOff(ctx)
	}
	c, existing := d.creation(service), replicasOf(d.containers, service)
	names := d.plan.ContainerNames(service, c.Replicas)
	surplus := where(existing, func(k compose.Container) bool { return !slices.Contains(names, k.Name) })
	recreate := d.mustRecreate(c, where(existing, func(k compose.Container) bool { return slices.Contains(names, k.Name) }))
	if !recreate && len(existing)-len(surplus) == len(names) {
		if err := d.remove(ctx, surplus); err != nil || d.createOnly {
			return err
		}
		d.containers = where(d.containers, func(k compose.Container) bool { return k.Service() != service || slices.Contains(names, k.Name) })
		return d.startExisting(ctx, service)
	}
	if len(existing) == 1 && c.Replicas == 1 && !d.line.Switch("renew-anon-volumes") {
		c.Inherited = existing[0].AnonymousVolumes()
	} else if recreate && len(existing[0].AnonymousVolumes()) > 0 && !d.line.Switch("renew-anon-volumes") {
		d.app.warn("service %s: its replicas get new anonymous volumes; with --engine docker they would keep theirs", service)
	}
	leaving, flag := surplus, "--no-recreate"
	if recreate {
		leaving, flag = existing, "--force-recreate"
	}
	if err := d.stopForRecreation(ctx, leaving); err != nil {
		return err
	}
	if err := d.create(ctx, flag, c); err != nil {
		return err
	}
	d.replaced[service] = len(leaving) > 0
	d.surplus = append(d.surplus, surplus...)
	return d.refresh(ctx)
}

func (d *deployment) mustRecreate(c compose.Creation, existing []compose.Container) bool {
	owner := d.ownerOf(c.Service)
	return slices.ContainsFunc(existing, func(k compose.Container) bool {
		switch {
		case owner.ID != "" && !slices.Contains(k.Networks(), "container:"+owner.ID):
			return true
		case d.keeps(c.Service) || d.line.Switch("no-recreate"):
			return false
		}
		return k.Outdated(c.Hash, c.Image) || d.line.Switch("force-recreate") && slices.Contains(d.namedServices(), c.Service)
	})
}

// ownerOf returns the container whose network the service shares, zero for none.
func (d *deployment) ownerOf(service string) compose.Container {
	if owner := d.plan.Owner(service); owner != "" {
		return append(replicasOf(d.containers, owner), compose.Container{})[0]
	}
	return compose.Container{}
}

// stopForRecreation stops containers, after those that share their network: while the namespace exists, it
// keeps the addresses and ports that the new container asks for.
func (d *deployment) stopForRecreation(ctx context.Context, containers []compose.Container) error {
	for _, k := range containers {
		sidecars := where(d.containers, func(o compose.Container) bool { return slices.Contains(o.Networks(), "container:"+k.ID) })
		if err := d.stopForRecreation(ctx, sidecars); err != nil {
			return err
		}
	}
	d.stopped = append(d.stopped, where(containers, compose.Container.HasProcess)...)
	return d.stop(ctx, containers)
}

// startExisting starts the service's containers. It restarts a running one that is left in the namespace of
// its owner's previous task, or that asks for a restart with a replaced dependency.
func (d *deployment) startExisting(ctx context.Context, service string) error {
	owner, existing := d.ownerOf(service), replicasOf(d.containers, service)
	follows := slices.ContainsFunc(d.plan.Dependencies(service, d.services), func(dep compose.Dependency) bool { return dep.Restart && d.replaced[dep.Service] })
	stale := where(existing, func(k compose.Container) bool {
		return k.HasProcess() && (follows || owner.HasProcess() && netNamespace(k) != netNamespace(owner))
	})
	down := where(existing, func(k compose.Container) bool { return !k.HasProcess() })
	if len(stale)+len(down) == 0 {
		d.say("Service %s is up to date", service)
		return nil
	}
	start := []string{"start"}
	if owner.ID != "" {
		start = []string{"restart"} // which first keeps the agent from restarting it, too
	}
	return cmp.Or(d.each(ctx, "Restarting", stale, d.withTimeout("restart")...), d.each(ctx, "Starting", down, start...), d.refresh(ctx))
}

// restart is the step of the verb restart.
func (d *deployment) restart(ctx context.Context, service string) error {
	return d.each(ctx, "Restarting", replicasOf(d.containers, service), d.withTimeout("restart")...)
}

// netNamespace identifies the network namespace of a running container.
func netNamespace(k compose.Container) string {
	name, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", k.State.Pid)) // empty if it has just ended
	return name
}
