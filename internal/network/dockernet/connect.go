package dockernet

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// Candidate is a Docker network that has passed this package's checks for a connection. The caller must still check
// that the Stellar network admits the containers and has enough addresses.
type Candidate struct {
	api.DockerNetwork
	Changed  bool // the network is not connected yet, or its connection is suspended
	Create   bool // Docker lacks the network, and Connect creates it
	Internal bool
	Project  string // the compose project that has created the network, if any
	// Members maps the IDs of the running containers that need an address to their names.
	Members map[string]string
}

// PlanConnections validates a request, and returns a Candidate for each requested network. It changes nothing.
func (k *Keeper) PlanConnections(ctx context.Context, call api.DockerConnection) ([]Candidate, error) {
	cluster, h, err := k.observeForConnect(ctx, call)
	if err != nil {
		return nil, err
	}
	missing, err := missingNetworks(call, k.store.records(), cluster, h)
	if err != nil {
		return nil, err
	}
	candidates, err := candidatesOf(call, k.connections.all(), cluster, h.with(missing))
	for i, c := range candidates {
		candidates[i].Create = slices.ContainsFunc(missing, func(n network) bool { return n.Name == c.Name })
	}
	return candidates, err
}

// Connect creates the missing Docker networks, validates the requested connections again, saves them, and notifies the
// agent. If a conversion is running, Connect first waits for it to finish.
//
// On failure, nothing has changed. On success, the caller can call undo to restore the earlier connections, and to
// remove the created networks.
//
// Connect also cancels any earlier requests for Stellar to manage these networks, and undo restores them.
func (k *Keeper) Connect(ctx context.Context, call api.DockerConnection) (undo func(context.Context) error, err error) {
	err = k.runJob(ctx, func() (err error) {
		undo, err = k.createAndRecord(ctx, call)
		return err
	})
	return undo, err
}

// runJob runs job on the goroutine of Run. Once the job has started, runJob waits for it even if ctx ends, because the
// caller must learn what has changed.
func (k *Keeper) runJob(ctx context.Context, job func() error) error {
	done := make(chan error)
	select {
	case k.jobs <- func(context.Context) { done <- job() }:
		return <-done
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (k *Keeper) createAndRecord(ctx context.Context, call api.DockerConnection) (undo func(context.Context) error, err error) {
	cluster, h, err := k.observeForConnect(ctx, call)
	if err != nil {
		return nil, err
	}
	missing, err := missingNetworks(call, k.store.records(), cluster, h)
	if err != nil {
		return nil, err
	}
	// Ignore cancellation, because dockerd could create a network after the request was abandoned.
	ctx = context.WithoutCancel(ctx)
	created, err := k.createNetworks(ctx, missing)
	if err != nil {
		return nil, k.removeAfterFailure(ctx, created, err)
	}
	// The created networks are validated as Docker describes them, because daemon.json can add options.
	restore, err := k.recordConnections(call, cluster, h.with(created))
	if err != nil {
		return nil, k.removeAfterFailure(ctx, created, err)
	}
	return func(ctx context.Context) error {
		return errors.Join(restore(ctx), k.removeNetworks(ctx, created))
	}, nil
}

func (k *Keeper) recordConnections(call api.DockerConnection, cluster Cluster, h host) (undo func(context.Context) error, err error) {
	before := k.connections.all()
	if _, err := candidatesOf(call, before, cluster, h); err != nil {
		return nil, err
	}
	// Cancel earlier requests to manage these networks. Otherwise the requests would apply again after a disconnection.
	var requested []string
	for _, s := range call.Networks {
		if r, known := k.store.records()[s.Name]; known && r.Obstacle == "" {
			requested = append(requested, s.Name)
		}
	}
	if err := k.setObstacle(requested, revertedObstacle); err != nil {
		return nil, err
	}
	restoreRequests := func() error { return k.setObstacle(requested, "") }
	err = k.changeConnections(func(all connections) {
		for _, s := range call.Networks {
			current := h.networks[s.Name]
			all[s.Name] = connection{Network: s.Network, Cluster: cluster.ID, Seen: current.isolation(), Automatic: before.staysAutomatic(s, current)}
		}
	})
	if err != nil {
		return nil, errors.Join(err, restoreRequests())
	}
	return func(ctx context.Context) error {
		err := k.changeConnections(func(all connections) {
			for _, s := range call.Networks {
				delete(all, s.Name)
				if c, existed := before[s.Name]; existed {
					all[s.Name] = c
				}
			}
		})
		if err != nil || len(requested) == 0 {
			return err
		}
		defer k.Changed()
		return k.runJob(ctx, restoreRequests)
	}, nil
}

// setObstacle sets the field Obstacle in the records of the named Docker networks.
func (k *Keeper) setObstacle(names []string, obstacle string) error {
	return k.store.update(func(all records) {
		for _, name := range names {
			if r, known := all[name]; known {
				r.Obstacle = obstacle
				all[name] = r
			}
		}
	})
}

// changeConnections saves a change of the connections, notifies the agent, and schedules a maintenance round.
func (k *Keeper) changeConnections(change func(connections)) error {
	if err := k.connections.update(change); err != nil {
		return err
	}
	k.notifyConnections()
	k.Changed()
	return nil
}

// observeForConnect reads the state of the cluster and of Docker. It fails if the agent could not attach Docker's containers.
func (k *Keeper) observeForConnect(ctx context.Context, call api.DockerConnection) (cluster Cluster, h host, err error) {
	if slices.Contains(k.cfg.IgnoredNamespaces, dockerstate.Namespace) {
		return cluster, h, api.Errorf(api.CodeConflict, "the agent ignores Docker's containers (the containerd namespace moby)").WithHint(config.WatchDockerHint.String())
	}
	for _, s := range call.Networks {
		if err := k.stalled.Load().refuse(s.Name, nil); err != nil {
			return cluster, h, err
		}
	}
	if cluster, err = k.cluster(); err != nil {
		return cluster, h, err
	}
	if h, err = k.observeFor(ctx, call.HostNetworkID); err != nil {
		return cluster, h, err
	}
	if err := k.daemon.readInfo(ctx, &h); err != nil {
		return cluster, h, k.errDaemon(err)
	}
	return cluster, h, cmp.Or(refuseOtherContainerd(h.info.Containerd.Address, k.cfg.Containerd), refuseUnreadableDataRoot(h.info.DockerRootDir))
}

// observeFor reads Docker's state on behalf of a CLI command. It fails if the CLI and the agent use different Docker daemons.
func (k *Keeper) observeFor(ctx context.Context, hostNetworkID string) (host, error) {
	h, err := k.daemon.observe(ctx)
	if err != nil {
		return h, k.errDaemon(err)
	}
	cluster, _ := k.cfg.Networks() // A node without a cluster has no networks.
	h.stellarNetworks = slices.Collect(maps.Keys(cluster.Networks))
	return h, k.refuseOtherDaemon(api.DockerConversion{HostNetworkID: hostNetworkID}, h)
}

// candidatesOf validates the requested connections against the given state. It has no side effects.
func candidatesOf(call api.DockerConnection, all connections, cluster Cluster, h host) (list []Candidate, err error) {
	for _, spec := range call.Networks {
		declared, err := declaredNetwork(api.DockerConversion{Declared: call.Declared}, spec.Name)
		if err != nil {
			return nil, api.Errorf(api.CodeInvalid, "the declaration of network %s: %w", spec.Name, err)
		}
		current := h.networks[spec.Name]
		if err := cmp.Or(refuseKind(call, spec.Name, h), refuseRival(call, spec, all, h)); err != nil {
			return nil, err
		}
		if err := refuseMismatch(call, spec, cluster.Networks[spec.Network], current, declared); err != nil {
			return nil, err
		}
		if err := all.refuseUnknownOption(spec.Name, current, declared); err != nil {
			return nil, err
		}
		c := Candidate{
			DockerNetwork: h.describe(spec.Name), Changed: all.active(cluster)[spec.Name] != spec.Network,
			Internal: current.Internal, Project: current.Labels[composeProjectLabel], Members: h.needingAddress(current),
		}
		c.State, c.Network = api.DockerConnected, spec.Network
		list = append(list, c)
	}
	return list, nil
}

// refuseMismatch returns an error if the existing or the declared Docker network is incompatible with the Stellar network.
// It checks both, because compose may either keep or recreate the network. A zero argument stands for a network that does
// not exist.
func refuseMismatch(call api.DockerConnection, spec api.DockerNetworkSpec, stellar StellarNetwork, current, declared network) error {
	followsFile := stellar.Name == "" || stellar.Project == declared.Labels[composeProjectLabel]
	if call.DryRun && declared.Name != "" && followsFile {
		// A real run first copies the declared setting to the Stellar network.
		stellar.Name, stellar.Internal = spec.Network, declared.Internal
	}
	for _, n := range []network{declared, current} {
		if n.Name == "" || n.isManaged() { // The caller is about to replace a managed network.
			continue
		}
		if m := n.isolation().mismatchWith(stellar); m.found() {
			return api.Errorf(api.CodeConflict, "network %s cannot be connected, because %s", spec.Name, m.cause).WithHint(m.fix)
		}
	}
	return nil
}

// refuseKind returns an error for a network that cannot be connected to any Stellar network.
func refuseKind(call api.DockerConnection, name string, h host) error {
	current := h.networks[name]
	becomesPlain := call.ForCompose && call.DryRun
	switch {
	case isBuiltIn(name):
		hint := "put the containers into a network that you create with docker network create, and connect that network"
		if name == "host" {
			hint = "to let other machines reach a container in host mode, type `stellar service add NAME host --network NETWORK --port PORTS`"
		}
		return api.Errorf(api.CodeInvalid, "Docker's built-in network %s cannot be connected", name).WithHint(hint)
	case name == "" || len(name) > maxNameLength:
		return api.Errorf(api.CodeInvalid, "the name %.40q of a Docker network is empty or longer than %d bytes", name, maxNameLength)
	case current.ConfigOnly:
		return api.Errorf(api.CodeInvalid, "network %s only holds a configuration, and can have no containers", name).WithHint(listHint)
	case current.isManaged() && !becomesPlain:
		return api.Errorf(api.CodeConflict, "network %s is managed by Stellar, so it needs no connection", name).WithHint(listHint)
	}
	return nil
}

func isBuiltIn(name string) bool { return slices.Contains([]string{"bridge", "host", "none"}, name) }

const listHint = "`stellar docker ls` lists Docker's networks"

// refuseRival returns an error if another local Docker network already belongs to the requested Stellar network.
// Connecting both Docker networks would break Docker's isolation between them.
func refuseRival(call api.DockerConnection, spec api.DockerNetworkSpec, all connections, h host) error {
	const renameHint = "create one of the two Docker networks again with another name"
	refuse := func(other, hint string) error {
		return api.Errorf(api.CodeConflict, "Docker's networks %s and %s would both belong to the Stellar network %s", spec.Name, other, spec.Network).WithHint(hint)
	}
	for _, other := range call.Networks {
		if other.Name != spec.Name && other.Network == spec.Network {
			return refuse(other.Name, renameHint)
		}
	}
	for name, c := range all {
		if name != spec.Name && c.Network == spec.Network {
			return refuse(name, "first type `stellar docker disconnect "+shellescape.Quote(name)+"`")
		}
	}
	for name, n := range h.networks {
		if name != spec.Name && n.isManaged() && n.Labels[managedLabel] == spec.Network {
			return refuse(name, renameHint)
		}
	}
	return nil
}

// needingAddress maps the IDs of a network's running containers to their names. It omits the containers that opt out of
// Stellar with a label.
func (h host) needingAddress(n network) map[string]string {
	names := map[string]string{}
	for _, c := range h.members(n) {
		if c.running && !h.declinesStellar(c) {
			names[c.id] = c.name
		}
	}
	return names
}
