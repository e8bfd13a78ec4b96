package external

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/loop"
	"stellar.io/stellar/internal/linux/natns"
	"stellar.io/stellar/ipam"
)

const (
	// roundInterval is the time between two checks of a node's services. retryInterval takes its place after a failure.
	roundInterval = 10 * time.Second
	retryInterval = 2 * time.Second
	// stepTimeout limits how long a round waits for the agent to attach or detach one service.
	stepTimeout = 5 * time.Second
)

// errUnlocated is returned when the kernel does not say where an address leads. That proves nothing about the address.
var errUnlocated = errors.New("cannot classify the device's address")

// Endpoints gives the services' namespaces their leases and interfaces. All methods are idempotent.
type Endpoints interface {
	// Attach returns when the namespace at path has an endpoint in a network, with name as its DNS name. It uses the
	// lease that the name already has.
	Attach(ctx context.Context, name, network, path string) error
	// Detach removes the endpoints of the selected names, and releases their leases.
	Detach(ctx context.Context, selected func(name string) bool) error
	// Lookup returns zero values for a name without a lease. It does not block.
	Lookup(name string) (lease netip.Addr, hostIfname string, up bool)
}

// Config holds a Keeper's dependencies. It is not changed after New.
type Config struct {
	File      string // the path of the record
	Mounts    natns.Dir
	Endpoints Endpoints
	View      func() View // must not block
	// CanLease returns why the node cannot give out an address in a network, or nil.
	CanLease func(network string) error
	// Revision returns the latest revision of the replicated state, as a leader confirms it.
	Revision func(context.Context) (ipam.Revision, error)
	Logger   *slog.Logger
}

// Keeper makes the namespaces and endpoints of a node match its record. It needs no leader, and leaves the kernel as it
// is when it stops. It is safe for concurrent use. A nil Keeper has no services.
type Keeper struct {
	cfg  Config
	loop *loop.Loop

	// turn holds a token while a round or a command changes the record or the kernel. It guards applied.
	turn    chan struct{}
	applied map[string]applied // by name

	mu       sync.Mutex // guards the fields below
	record   Record     // replaced, never changed
	damage   error      // why the record could not be read
	problems map[string]error
}

// applied holds the state that this process has set up in a service's present namespace.
type applied struct {
	translation *natns.Translation // nil if unknown
	attached    bool
}

// New reads the record and returns a Keeper that has not started.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, loop: loop.New(loop.Config{}), turn: make(chan struct{}, 1), applied: map[string]applied{}, problems: map[string]error{}}
	k.record, k.damage = LoadRecord(cfg.File)
	return k
}

// Changed asks for a round. Call it when the View has changed. It does not block.
func (k *Keeper) Changed() { k.loop.Wake() }

// Run restores and checks the services until ctx ends. It always returns nil.
func (k *Keeper) Run(ctx context.Context) error {
	k.loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		switch {
		case !k.round(ctx): // A failure can last for days, so its retries share the other checks' wake-ups.
			return loop.NextTick(retryInterval), nil
		case len(k.Services()) > 0:
			return loop.NextTick(roundInterval), nil
		}
		return 0, nil
	})
	return nil
}

// takeTurn waits until nothing else changes the services. The caller must call release.
func (k *Keeper) takeTurn(ctx context.Context) (release func(), err error) {
	select {
	case k.turn <- struct{}{}:
		return func() { <-k.turn }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// round applies the whole record, and reports whether that succeeded. While the node is a member, a damaged record
// changes nothing, because the services in the kernel may all be wanted.
func (k *Keeper) round(ctx context.Context) (ok bool) {
	release, err := k.takeTurn(ctx)
	if err != nil {
		return false
	}
	defer release()
	damage := k.reloadIfDamaged()
	view, wanted := k.cfg.View(), k.Services()
	if view.Removed != nil {
		wanted = nil
	} else if damage != nil {
		return false
	}
	pruneErr := k.prune(ctx, wanted, stepTimeout)
	k.report(ctx, "", pruneErr)
	ok = pruneErr == nil
	for _, s := range k.Services() {
		problem := view.admit(s)
		switch {
		case problem == nil:
			problem = k.open(ctx, view, s, stepTimeout)
			ok = ok && problem == nil
		case errors.Is(problem, errUnlocated):
			ok = false
		default:
			if err := k.closePorts(s.Name); err != nil {
				problem, ok = fmt.Errorf("%w, and its ports cannot be closed: %w", problem, err), false
			}
		}
		k.report(ctx, s.Name, problem)
	}
	dated := view.Removed != nil || k.dateRemovals(ctx)
	return ok && dated
}

// reloadIfDamaged reads the record again if it could not be read, and returns the error that remains.
func (k *Keeper) reloadIfDamaged() error {
	if k.Damage() == nil {
		return nil
	}
	record, damage := LoadRecord(k.cfg.File)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.record, k.damage = record, damage
	return damage
}

// report stores the problem of a service, and logs it if it is new. The empty name stands for the removal of services.
func (k *Keeper) report(ctx context.Context, name string, problem error) {
	if ctx.Err() != nil {
		return
	}
	k.mu.Lock()
	before := k.problems[name]
	k.problems[name] = problem
	k.mu.Unlock()
	switch {
	case problem == nil || before != nil && before.Error() == problem.Error():
	case name == "":
		k.cfg.Logger.Warn("cannot remove a former external service, will retry", "err", problem)
	default:
		k.cfg.Logger.Warn("an external service is unavailable, will retry", "service", name, "err", problem)
	}
}

// open gives a service its namespace, its translation and its endpoint. It is idempotent, and keeps the service's lease
// unless that is in another network. The caller has the turn.
func (k *Keeper) open(ctx context.Context, view View, s Service, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// The service leaves its former network first, whose members must not reach the new target.
	if leased, inNetwork := k.leasedIn(view, s); leased && !inNetwork {
		if err := k.cfg.Endpoints.Detach(ctx, func(name string) bool { return name == s.Name }); err != nil {
			return err
		}
	}
	ns, err := k.cfg.Mounts.Open(s.Name)
	if errors.Is(err, fs.ErrNotExist) {
		delete(k.applied, s.Name)
		ns, err = k.cfg.Mounts.Create(s.Name)
	}
	if err != nil {
		return err
	}
	defer ns.Close()
	want := natns.Translation{Target: view.destination(s)}
	for _, r := range s.Ports {
		want.Ports = append(want.Ports, natns.Range(r))
	}
	if err := k.translate(ns, s.Name, want); err != nil {
		return err
	}
	if _, _, up := k.cfg.Endpoints.Lookup(s.Name); up && k.applied[s.Name].attached {
		return nil
	}
	err = k.cfg.Endpoints.Attach(ctx, s.Name, s.Network, k.cfg.Mounts.Path(s.Name))
	k.applied[s.Name] = applied{translation: &want, attached: err == nil}
	return err
}

// translate writes a namespace's rules, unless it has them.
func (k *Keeper) translate(ns *natns.Namespace, name string, want natns.Translation) error {
	state := k.applied[name]
	if state.translation != nil && state.translation.Equal(want) {
		return nil
	}
	if err := ns.Translate(want); err != nil {
		k.applied[name] = applied{attached: state.attached}
		return fmt.Errorf("set up the address translation: %w", err)
	}
	k.applied[name] = applied{translation: &want, attached: state.attached}
	return nil
}

// closePorts makes a service's namespace forward nothing. The service keeps its lease and its name.
func (k *Keeper) closePorts(name string) error {
	ns, err := k.cfg.Mounts.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer ns.Close()
	return k.translate(ns, name, natns.Translation{})
}

// prune removes the endpoints, leases and namespaces of all services that are not wanted. The caller has the turn.
func (k *Keeper) prune(ctx context.Context, wanted []Service, timeout time.Duration) error {
	unwanted := func(name string) bool {
		return !slices.ContainsFunc(wanted, func(s Service) bool { return s.Name == name })
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// A failed detach does not keep the namespace, whose end stops the traffic too.
	detachErr := k.cfg.Endpoints.Detach(ctx, unwanted)
	names, err := k.cfg.Mounts.Names()
	errs := []error{detachErr, err}
	for _, name := range names {
		if unwanted(name) {
			delete(k.applied, name)
			errs = append(errs, k.cfg.Mounts.Remove(name))
		}
	}
	return errors.Join(errs...)
}

// leasedIn reports whether a service has a lease, and whether that lease is in the service's network.
func (k *Keeper) leasedIn(view View, s Service) (leased, inNetwork bool) {
	lease, _, _ := k.cfg.Endpoints.Lookup(s.Name)
	n, _ := view.network(s.Network)
	return lease.IsValid(), n.Subnet.Contains(lease)
}
