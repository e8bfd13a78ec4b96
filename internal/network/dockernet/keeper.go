package dockernet

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/firewall"
)

// retryInterval is the time between two maintenance rounds while a Docker network has a problem.
const retryInterval = 5 * time.Second

// Config configures a Keeper.
type Config struct {
	DataDir    string
	Docker     *dockerstate.API
	Containerd string // the socket of the containerd that the agent watches
	// Cluster returns the node's Stellar networks and leases. It fails while the node is starting or has no cluster.
	Cluster func() (Cluster, error)
	// Networks is a cheaper form of Cluster that sets only the fields ID and Networks. It must not block.
	Networks func() (Cluster, error)
	// IgnoredNamespaces are the containerd namespaces in which the agent attaches no container.
	IgnoredNamespaces []string
	// Routes returns the destinations of the routes that other programs have added to the host.
	Routes func() ([]netip.Prefix, error)
	// Firewall reads the host's IPv4 packet filters. On an error, it still returns the rules that it could read.
	Firewall func(context.Context) (firewall.Ruleset, error)
	Logger   *slog.Logger
}

// Keeper makes all changes to Docker's networks, one at a time, on the goroutine of Run. It needs no Raft leader, and
// it can revert networks even if the node belongs to no cluster.
type Keeper struct {
	cfg    Config
	daemon daemon
	store  store
	wake   chan struct{}
	jobs   chan func(context.Context)

	problems   atomic.Pointer[problems] // the last round's problems
	converting atomic.Pointer[string]   // describes the conversion in progress, if it restarts containers
	stalled    atomic.Pointer[stall]    // nil unless a conversion is stalled

	connections         connectionStore
	onConnectionsChange atomic.Pointer[func()]
	notified            atomic.Pointer[map[string]string] // the result of Connections at the last notification

	unfinished *conversion // the conversion that the previous agent process did not complete, if any
	// networkProblems comes from the last maintenance round that reached dockerd.
	networkProblems problems
	atStart         map[string]StellarNetwork // the Stellar networks of the first maintenance round

	confirmed confirmedNetworks // has its own lock
}

// New returns a Keeper with its saved state loaded. Call Run to start it.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, daemon: daemon{cfg.Docker}, store: store{dir: cfg.DataDir}, wake: make(chan struct{}, 1), jobs: make(chan func(context.Context))}
	k.problems.Store(&problems{})
	var err error
	if k.unfinished, err = k.store.load(); err != nil {
		cfg.Logger.Warn("cannot read the saved state of Docker's networks; type `stellar compose up -d` in each project", "err", err)
	}
	k.notified.Store(&map[string]string{})
	k.connections.path = filepath.Join(cfg.DataDir, ConnectionFile)
	if err := k.connections.load(); err != nil {
		cfg.Logger.Warn("cannot read the list of connected Docker networks; type `stellar docker connect` for each network", "err", err)
	}
	return k
}

// cluster returns this node's Stellar networks and leases, and the Docker networks that are connected to Stellar. The
// field Connected is valid even after an error, because it comes from the Keeper's own state.
func (k *Keeper) cluster() (Cluster, error) {
	cluster, err := k.cfg.Cluster()
	cluster.Connected = map[string]string{}
	for name, c := range k.connections.all() {
		cluster.Connected[name] = c.Network
	}
	return cluster, err
}

// Run completes an interrupted conversion, and then serves requests and maintains the networks until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	if k.unfinished != nil {
		k.announce(k.unfinished)
		if !k.daemon.awaitProcess(ctx) {
			return nil
		}
		// k.complete fails only when ctx ends. The error is safe to ignore, because Run then returns anyway.
		_, _ = k.complete(ctx, k.unfinished, func(api.DockerProgress) {})
	}
	var retry, retryStall <-chan time.Time
	for k.Changed(); ctx.Err() == nil; {
		if retryStall == nil && k.stalled.Load() != nil {
			retryStall = time.After(retryInterval)
		}
		select {
		case <-ctx.Done():
		case job := <-k.jobs:
			job(ctx)
		case <-retryStall:
			retryStall = nil
			k.retryStalled(ctx)
		case <-retry:
			k.Changed()
		case <-k.wake:
			retry = nil
			if !k.round(ctx) {
				retry = chans.NextTick(retryInterval)
			}
		}
	}
	return nil
}

// Changed schedules a maintenance round. Call it when the cluster's networks or the host's bridges have changed. It
// never blocks.
func (k *Keeper) Changed() { chans.Notify(k.wake) }

// progressBuffer is the number of progress messages that are buffered for a slow caller. Further messages are dropped.
const progressBuffer = 1024

// submit runs a job on the Keeper.Run goroutine and waits for the result. The job's messages go to the progress
// callback. Cancelling ctx ends the wait, but does not stop a running job.
func submit[T any](ctx context.Context, k *Keeper, progress func(api.DockerProgress), job func(context.Context, func(api.DockerProgress)) (T, error)) (T, error) {
	var result, none T
	var err error
	messages := make(chan api.DockerProgress, progressBuffer)
	run := func(ctx context.Context) {
		defer close(messages)
		result, err = job(ctx, func(message api.DockerProgress) {
			select {
			case messages <- message:
			default:
			}
		})
	}
	if k.converting.Load() != nil {
		progress(api.DockerProgress{Message: "wait for an earlier change of Docker's networks"})
	}
	select {
	case k.jobs <- run:
	case <-ctx.Done():
		return none, ctx.Err()
	}
	for {
		select {
		case message, open := <-messages:
			if !open {
				return result, err
			}
			progress(message)
		case <-ctx.Done():
			return none, ctx.Err()
		}
	}
}

// apply carries out the decisions. It saves each network's record, and then makes all required changes to Docker's
// networks in a single conversion. It returns that conversion and Docker's resulting state.
func (k *Keeper) apply(ctx context.Context, decisions []decision, h host, progress func(api.DockerProgress)) (*conversion, host, error) {
	c := conversionOf(decisions, h)
	err := k.store.update(func(all records) {
		for _, d := range decisions {
			if d.record.Name != "" {
				all[d.record.Name] = d.record
			}
		}
	})
	if err == nil {
		err = k.dropReplaced(decisions)
	}
	if err != nil || len(c.Networks) == 0 {
		return c, h, err
	}
	if err := k.saveConversion(c); err != nil {
		return c, h, err
	}
	k.announce(c)
	h, err = k.complete(ctx, c, progress)
	return c, h, err
}

func conversionOf(decisions []decision, h host) *conversion {
	c := &conversion{}
	for _, d := range decisions {
		if d.replacement != nil {
			c.Networks = append(c.Networks, d.replacement)
		}
	}
	c.addMembers(h)
	return c
}

// complete runs a saved conversion until it ends or stalls, and records its outcome. It fails only when ctx ends.
func (k *Keeper) complete(ctx context.Context, c *conversion, progress func(api.DockerProgress)) (host, error) {
	defer k.converting.Store(nil)
	e := execution{conversion: c, daemon: k.daemon, persist: k.saveConversion, log: k.cfg.Logger, progress: progress}
	h, err := e.run(ctx)
	if err != nil {
		return h, err
	}
	finished := k.updateStall(c)
	err = k.store.update(func(all records) {
		for _, r := range finished {
			name, now := r.From.Name, h.networks[r.From.Name]
			if now.ID != r.From.ID {
				k.cfg.Logger.Info("Docker network changed", "network", name, "exists", now.exists(), "managed", now.isManaged())
			}
			if saved, known := all[name]; known && !r.Automatic {
				for _, m := range c.Members {
					if m.Ran && m.Failure != "" && m.Networks[0] == name {
						saved.FailedStarts = merged(saved.FailedStarts, map[string]string{m.ID: m.failureText()})
						saved.FailedNames = merged(saved.FailedNames, map[string]string{m.ID: m.Name})
					}
				}
				all[name] = saved.withOutcome(r, now)
			}
		}
	})
	if err := errors.Join(err, k.saveConversion(&conversion{})); err != nil {
		k.cfg.Logger.Warn("cannot record the end of a conversion", "err", err)
	}
	return h, nil
}

// announce publishes a "conversion in progress" message through Keeper.Problems. It does nothing if the conversion
// affects no containers.
func (k *Keeper) announce(c *conversion) {
	var names []string
	for _, r := range c.Networks {
		names = append(names, r.From.Name)
	}
	if len(c.Members) > 0 {
		k.converting.Store(new("the agent is changing the addresses of Docker's networks (" + strings.Join(names, ", ") +
			"), and starts their containers again afterwards"))
	}
}

// Manages reports whether a compose project has asked the agent to provide the given Stellar network in Docker.
// Requests that cannot be fulfilled do not count. Manages never blocks.
func (k *Keeper) Manages(network string) bool {
	for _, r := range k.store.records() {
		if r.Network == network && r.Obstacle == "" {
			return true
		}
	}
	return false
}

// Problems returns the findings for `stellar check`, in a stable order. It never blocks.
func (k *Keeper) Problems() []api.Check {
	if converting := k.converting.Load(); converting != nil {
		return []api.Check{problemf("%s", *converting).withFix(restartHint()).check()}
	}
	checks := k.problems.Load().checks()
	if s := k.stalled.Load(); s != nil {
		return slices.Insert(checks, 0, problemf("%s", s.problem()).withFix(restartHint()).check())
	}
	return checks
}

// Await runs a maintenance round, and returns the remaining problem of the named Docker network. It returns "" if there
// is no problem, or if ctx ends first.
func (k *Keeper) Await(ctx context.Context, name string) string {
	message, _ := submit(ctx, k, func(api.DockerProgress) {}, func(ctx context.Context, _ func(api.DockerProgress)) (string, error) {
		if !k.round(ctx) {
			k.Changed() // The round has left work undone. Wake Run, which keeps retrying.
		}
		if s := k.stalled.Load(); s.includes(name) {
			return s.problem() + "; " + restartHint(), nil
		}
		return (*k.problems.Load())[name].message, nil
	})
	return message
}
