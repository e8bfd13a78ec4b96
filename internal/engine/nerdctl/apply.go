package nerdctl

import (
	"context"
	"slices"

	"stellar.io/stellar/internal/engine/compose"
)

// update brings one service up to date.
func (d *deployment) update(ctx context.Context, service string) error {
	if d.oneOff != nil && service == d.oneOff.Service {
		return d.runOneOff(ctx)
	}
	want := d.creation(service)
	o, err := d.options(ctx, want)
	if err != nil {
		return err
	}
	return d.apply(ctx, want, planUpdate(want, d.containers, o))
}

// startExisting starts a service's existing containers, for `compose start`.
func (d *deployment) startExisting(ctx context.Context, service string) error {
	want := Creation{Service: service}
	o, err := d.options(ctx, want)
	if err != nil {
		return err
	}
	replicas := replicasOf(d.containers, service)
	defer d.restoreRestarts(ctx, where(replicas, Container.hasSuspendedPolicy))
	return d.apply(ctx, want, planStart(replicas, o))
}

func (d *deployment) options(ctx context.Context, want Creation) (updateOptions, error) {
	owner, err := d.owner(ctx, want.Service)
	return updateOptions{
		owner: owner,
		names: d.plan.ContainerNames(want.Service, want.Replicas), createOnly: d.createOnly, renewVolumes: d.line.Switch("renew-anon-volumes"),
		keep:    d.keeps(want.Service) || d.line.Switch("no-recreate"),
		force:   d.line.Switch("force-recreate") && slices.Contains(d.namedServices(), want.Service),
		restart: slices.ContainsFunc(d.plan.Dependencies(want.Service, d.services), func(dep compose.Dependency) bool { return dep.Restart && d.replaced[dep.Service] }),
	}, err
}

// apply performs the update steps for a service, and stops at the first error.
func (d *deployment) apply(ctx context.Context, want Creation, steps []step) (err error) {
	if len(steps) == 0 {
		if !d.createOnly {
			d.env.Say("Service %s is up to date", want.Service)
		}
		return nil
	}
	for _, s := range steps {
		if s.action == actionCreate || s.action == actionRecreate {
			d.disableRestarts(ctx, s.containers) // This must precede the steps that stop these containers.
		}
	}
	for _, s := range steps {
		want.Inherited = s.inherited
		if s.losesVolumes {
			d.env.Warn("service %s: its replicas get new anonymous volumes; with --engine docker they would keep theirs", want.Service)
		}
		switch s.action {
		case actionRemove:
			err = d.remove(ctx, s.containers)
		case actionStop:
			d.stopped = append(d.stopped, s.containers...)
			err = d.stop(ctx, s.containers)
		case actionCreate:
			err = d.replace(ctx, "--no-recreate", want, s.containers)
		case actionRecreate:
			d.replaced[want.Service], err = true, d.replace(ctx, "--force-recreate", want, s.containers)
		case actionRetire:
			d.replaced[want.Service], d.surplus = true, append(d.surplus, s.containers...)
		case actionRestart:
			err = d.each(ctx, "Restarting", s.containers, d.withTimeout("restart")...)
		case actionStart:
			command := "start"
			if d.plan.services[want.Service].ownerName != "" {
				command = "restart" // Unlike start, restart keeps the agent from restarting the sidecar concurrently.
			}
			err = d.each(ctx, "Starting", s.containers, command)
		}
		if err != nil {
			return err
		}
	}
	return d.refresh(ctx)
}

// replace creates new containers for a service, replacing the old containers. The old containers must already be stopped.
func (d *deployment) replace(ctx context.Context, recreateFlag string, want Creation, old []Container) error {
	outsiders, err := d.stopOutsiders(ctx, old)
	d.stopped = append(outsiders, d.stopped...) // Prepend them, so that recover starts them last.
	if err != nil {
		return err
	}
	if len(want.Inherited) > 0 {
		if err := d.recordHandover(ctx, want.Service, want.Inherited); err != nil {
			return err
		}
	}
	return d.create(ctx, recreateFlag, want)
}

// restart restarts a service's containers, for `compose restart`.
func (d *deployment) restart(ctx context.Context, service string) error {
	return d.each(ctx, "Restarting", replicasOf(d.containers, service), d.withTimeout("restart")...)
}
