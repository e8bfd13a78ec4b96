package nerdctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/startwatch"
)

// deployment brings a project's services up to date. It decides what happens to each service, and uses nerdctl only to carry
// that out. On its own, nerdctl would ignore new images and depends_on conditions, kill replaced containers, and lose their
// anonymous volumes.
type deployment struct {
	*Compose
	services         []string    // the selected services, sorted
	followers        []string    // the services that were selected only because they depend on a selected service
	orphans          []Container // the orphaned containers to remove
	scale            map[string]int
	createOnly       bool
	ignoreConditions bool
	watch            *startwatch.Watch // nil if no container needs a Stellar network

	containers []Container       // the project's containers at the last refresh
	hashes     map[string]string // the configuration hash of each service
	images     map[string]engine.Image
	replaced   map[string]bool // services that have been recreated or restarted
	stopped    []Container     // containers that were stopped in order to be recreated
	surplus    []Container     // stopped containers to remove once their replacements are attached

	checks   map[string]*Healthcheck // the health checks being waited for, by container ID
	verdicts map[string]error        // the result of each finished health check; nil means healthy
	printed  map[string]bool         // the keys of the messages that were already printed
}

func (c *Compose) emptyDeployment() *deployment {
	return &deployment{Compose: c, replaced: map[string]bool{}, checks: map[string]*Healthcheck{}, verdicts: map[string]error{}, printed: map[string]bool{}}
}

func (d *deployment) refresh(ctx context.Context) (err error) {
	d.containers, err = d.Compose.containers(ctx)
	d.containers = slices.DeleteFunc(d.containers, func(k Container) bool {
		return slices.ContainsFunc(d.surplus, func(old Container) bool { return old.ID == k.ID })
	})
	return err
}

// addFollowers adds the running services that depend on a selected service. It follows only the dependencies for which match
// returns true.
func (d *deployment) addFollowers(match func(service string, dep compose.Dependency) bool) {
	d.followers = d.plan.Dependents(d.services, func(service string, dep compose.Dependency) bool {
		return match(service, dep) && slices.ContainsFunc(replicasOf(d.containers, service), Container.HasProcess)
	})
	d.services = slices.Sorted(slices.Values(slices.Concat(d.services, d.followers)))
}

// deploy updates the selected services. It blocks until their containers are attached and, for `compose run`, until the
// command has exited.
func (d *deployment) deploy(ctx context.Context, cl *client.Client) error {
	// A killed command may have left these policies suspended. They are restored last, because containerd would otherwise
	// start a stopped container that is about to be replaced.
	defer d.restoreRestarts(ctx, where(d.containers, Container.hasSuspendedPolicy))
	err := d.getImages(ctx)
	if err == nil {
		err = d.awaitOtherMachines(ctx, cl)
	}
	if err == nil {
		err = d.remove(ctx, d.orphans)
	}
	if err == nil {
		err = d.stop(ctx, d.stranded())
	}
	if err == nil {
		err = d.inOrder(ctx, d.updateNext)
	}
	if err == nil {
		err = d.dropCompletedHandovers(ctx)
	}
	if err = d.finish(ctx, err); err != nil {
		d.recover(context.WithoutCancel(ctx))
		return err
	}
	return d.each(ctx, "Removing", d.surplus, "rm", "--force")
}

// awaitOtherMachines waits for the dependencies on other machines.
func (d *deployment) awaitOtherMachines(ctx context.Context, cl *client.Client) error {
	selected := d.services
	requested := slices.DeleteFunc(slices.Clone(selected), func(service string) bool { return slices.Contains(d.followers, service) })
	err := d.cluster.AwaitDependencies(ctx, cl, requested, func(first []string) error {
		if err := d.remove(ctx, d.orphans); err != nil {
			return err
		}
		d.services, d.orphans = first, nil
		defer func() { d.services = selected }()
		return d.inOrder(ctx, d.updateNext)
	})
	if errors.Is(err, compose.ErrDependency) {
		return &conditionError{err}
	}
	return err
}

// recover cleans up after a failed deployment. It restarts the containers that were stopped but not replaced. If a service
// has lost all its containers, it prints the names of their anonymous volumes.
func (d *deployment) recover(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	d.surplus = nil
	if len(d.stopped) == 0 || d.refresh(ctx) != nil {
		return
	}
	for _, k := range slices.Backward(d.stopped) {
		successor := func(o Container) bool { return o.ID != k.ID && o.HasProcess() }
		switch now := replicasOf(d.containers, k.Service()); {
		case k.Config.Labels[compose.ProjectLabel] != d.plan.Project:
			_, _ = d.client().Output(ctx, "start", k.ID) // This fails if the sidecar's owner has been replaced.
		case len(now) == 0:
			for target, name := range k.AnonymousVolumes() {
				d.env.Warn("the data of service %s at %s is in the volume %s, which no container uses now", k.Service(), target, name)
			}
		case !slices.ContainsFunc(now, successor): // Old and new containers must not use a volume at the same time.
			_, _ = d.client().Output(ctx, "start", k.ID) // This fails if the container or its owner has been replaced.
		}
	}
}

// finish waits until the project's containers have their networks, and returns the command's final error. The argument
// err is the command's result so far. If the agent has rejected a container, the rejection takes precedence over err.
func (d *deployment) finish(ctx context.Context, err error) error {
	if errors.Is(err, context.Canceled) {
		err = engine.ErrInterrupted
	}
	if d.watch == nil {
		return err
	}
	defer d.watch.Close() // Later failures do not concern this command.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engine.WaitTimeout)
	defer cancel()
	ids, listErr := d.client().Running(ctx, compose.ProjectFilter(d.plan.Project))
	rejected := d.watch.Finish(ctx, ids...)
	for _, warning := range d.watch.Warnings() {
		d.env.Warn("%s", warning)
	}
	if listErr != nil {
		d.env.Warn("cannot tell whether all containers have their networks: %v", listErr)
	}
	return cmp.Or(rejected, err)
}

// getImages makes nerdctl validate the project and pull or build the images. It then records the image IDs and configuration
// hashes, which identify outdated containers.
func (d *deployment) getImages(ctx context.Context) error {
	if err := d.runCreations(ctx, nil, slices.Concat([]string{"up", "--detach"}, d.line.passed, []string{"--"}, d.services)...); err != nil {
		return err
	}
	var names []string
	for _, service := range d.services {
		names = append(names, d.plan.Image(service))
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	images := make([]engine.Image, len(names))
	var group errgroup.Group
	group.SetLimit(4)
	for i, name := range names {
		group.Go(func() error { images[i] = d.client().Image(ctx, name); return ctx.Err() })
	}
	out, err := engine.Client{d.path}.Output(ctx, d.line.Compose(nil, "config", "--hash=*")...)
	err = cmp.Or(group.Wait(), err)
	d.hashes, d.images = map[string]string{}, map[string]engine.Image{}
	for line := range strings.Lines(string(out)) {
		service, hash, _ := strings.Cut(strings.TrimSpace(line), " ")
		d.hashes[service] = hash
	}
	for i, name := range names {
		d.images[name] = images[i]
	}
	return err
}

// runCreations runs a `nerdctl compose` verb with an extra override file that describes the containers to create.
func (d *deployment) runCreations(ctx context.Context, creations []Creation, verb ...string) error {
	file, err := engine.MemoryFile(d.plan.CreationOverride(creations))
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	line := *d.line
	if d.envText != nil {
		pipe, err := envPipe(d.envText)
		if err != nil {
			return err
		}
		defer pipe.Close()
		line.EnvFile = fmt.Sprint(engine.MemoryFiles, pipe.Fd())
	}
	return d.runCompose(line.Compose([]string{file}, verb...))
}

// create creates containers, and starts them unless createOnly is set. recreateFlag is --no-recreate or --force-recreate.
func (d *deployment) create(ctx context.Context, recreateFlag string, creations ...Creation) error {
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
	unfinished, err := d.handovers(ctx)
	if err != nil {
		return err
	}
	var creations []Creation
	for _, service := range services {
		creation := d.creation(service)
		if creation.Replicas == 1 && !d.line.Switch("renew-anon-volumes") {
			creation.Inherited = unfinished[service]
		}
		creations = append(creations, creation)
	}
	if err := d.create(ctx, "--no-recreate", creations...); err != nil {
		return err
	}
	return d.refresh(ctx)
}

// isNew reports whether a service needs containers and has none yet. It is false for the target of `compose run`.
func (d *deployment) isNew(service string) bool {
	isOneOff := d.oneOff != nil && service == d.oneOff.Service
	hasContainers := len(replicasOf(d.containers, service)) > 0
	return !hasContainers && d.creation(service).Replicas > 0 && !isOneOff
}

func (d *deployment) creation(service string) Creation {
	replicas, scaled := d.scale[service]
	if !scaled {
		replicas = d.plan.Replicas(service)
	}
	if d.keeps(service) && len(replicasOf(d.containers, service)) > 0 && !scaled {
		replicas = len(replicasOf(d.containers, service))
	}
	return Creation{Service: service, Replicas: replicas, Hash: d.hashes[service], Image: d.images[d.plan.Image(service)], Iptables: HasIptables()}
}

// keeps reports whether a service's existing containers should be reused rather than recreated. That is the case during
// `compose run`, and for a service that was selected only because it depends on another selected service.
func (d *deployment) keeps(service string) bool {
	return d.oneOff != nil || slices.Contains(d.followers, service)
}

// updateNext creates or updates the containers of the service pending[next]. It is the stepFunc for up, create and run.
//
// Each nerdctl call reloads the whole project. To save calls, updateNext creates consecutive new services in one batch
// if their dependencies are ready. A batch never skips over an existing service, because that service may have to
// release a port before a later service can use the port.
func (d *deployment) updateNext(ctx context.Context, pending []string, next int) (done []string, err error) {
	for _, service := range pending[next:] {
		if !d.isNew(service) {
			break
		}
		if ready, _ := d.ready(ctx, service, pending); ready { // Any error is reported when the service's turn comes.
			done = append(done, service)
		}
	}
	if len(done) > 0 {
		return done, d.createNew(ctx, done)
	}
	return []string{pending[next]}, d.update(ctx, pending[next])
}
