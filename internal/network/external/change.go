package external

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
)

const (
	// commandTimeout limits how long a command waits for the agent to attach or detach a service.
	commandTimeout = 25 * time.Second
	// maxServices limits the services of a node. Each listing probes all of them.
	maxServices = 256
)

// Admit returns why Add would refuse a service, or nil. It changes nothing.
func (k *Keeper) Admit(s Service) error {
	if err := k.Damage(); err != nil {
		return err
	}
	view := k.cfg.View()
	before, replaces := k.Lookup(s.Name)
	if replaces && before.Device == s.Device {
		view.Peers = nil
	}
	if err := view.admitNew(s); err != nil {
		return err
	}
	if !replaces && len(k.Services()) >= maxServices {
		return api.Errorf(api.CodeExhausted, "too many external services on this node (maximum %d)", maxServices)
	}
	if _, inNetwork := k.leasedIn(view, s); inNetwork {
		return nil
	}
	return k.cfg.CanLease(s.Network)
}

// Add adds a service, or replaces the one with its name, and returns when the service has its endpoint. The service
// keeps its lease unless its network changes.
//
// The record is saved last. So after an error or a crash, the former settings come into force again.
func (k *Keeper) Add(ctx context.Context, s Service) error {
	release, err := k.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	if err := k.Admit(s); err != nil {
		return err
	}
	defer k.Changed()   // The first service starts the periodic rounds, and a round finishes a failed rollback.
	k.dateRemovals(ctx) // An undated removal would also void a pin that follows this command.
	if err = k.open(ctx, k.cfg.View(), s, commandTimeout); err == nil {
		err = k.save(Record{Services: with(k.Services(), s), Removed: k.current().Removed})
	}
	if err != nil {
		return errors.Join(fmt.Errorf("add external service %s: %w", s.Name, err), k.rollBack(context.WithoutCancel(ctx), s.Name))
	}
	k.report(ctx, s.Name, nil)
	return nil
}

// rollBack makes the kernel match the record again for one service.
func (k *Keeper) rollBack(ctx context.Context, name string) error {
	before, existed := k.Lookup(name)
	view := k.cfg.View()
	switch {
	case !existed:
		return k.prune(ctx, k.Services(), stepTimeout)
	case view.admit(before) != nil:
		return k.closePorts(name)
	}
	return k.open(ctx, view, before, stepTimeout)
}

// Find returns the service with a name. If the node has none, the error has the code api.CodeNotFound.
func (k *Keeper) Find(name string) (Service, error) {
	if err := k.Damage(); err != nil {
		return Service{}, err
	}
	if s, ok := k.Lookup(name); ok {
		return s, nil
	}
	var names []string
	for _, s := range k.Services() {
		names = append(names, s.Name)
	}
	return Service{}, api.Errorf(api.CodeNotFound, "this node has no external service %s", input.Quote(name)).
		WithHint(input.Suggest(name, names, "`stellar service ls` shows each external service with its node; remove it there"))
}

// Remove deletes a service from the record, and then from the kernel. That ends its open connections, and voids the
// pins that name it.
func (k *Keeper) Remove(ctx context.Context, name string) error {
	release, err := k.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	if _, err := k.Find(name); err != nil {
		return err
	}
	remaining := without(k.Services(), name)
	if err := k.save(Record{Services: remaining, Removed: k.current().Removed.with(name)}); err != nil {
		return err
	}
	defer k.Changed() // A round finishes what fails below.
	if err := k.prune(context.WithoutCancel(ctx), remaining, commandTimeout); err != nil {
		return fmt.Errorf("external service %s is deleted, but the agent must still remove its endpoint: %w", name, err)
	}
	k.dateRemovals(ctx)
	return nil
}

// save replaces the record. The caller has the turn.
func (k *Keeper) save(r Record) error {
	if err := saveRecord(k.cfg.File, r); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.record = r
	for name := range k.problems {
		if !slices.ContainsFunc(r.Services, func(s Service) bool { return s.Name == name }) {
			delete(k.problems, name)
		}
	}
	return nil
}
