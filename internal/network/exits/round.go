package exits

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/exitroute"
)

// round brings the kernel up to date. It returns false if a retry is needed.
//
// Existing locks are restored before dockerd is asked, because dockerd may hang. New locks wait for its answer, because
// they would block the bridges of all other networks meanwhile.
func (k *Keeper) round(ctx context.Context) (settled bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if hasLocks := len(k.current.Networks) > 0; hasLocks && k.reconcile(ctx, false) {
		return true
	}
	return k.reconcile(ctx, true)
}

// reconcile reads the plan and the host, saves the result, and applies it. The caller holds k.mu.
func (k *Keeper) reconcile(ctx context.Context, mayAskDocker bool) (settled bool) {
	src := k.sources.Load()
	next, known := k.readPlan(src)
	if !known {
		return src == nil // The replica does not announce that it has caught up.
	}
	members := k.cfg.Docker.Members(next.Position.Cluster)
	var observeErr error
	if len(next.Networks) > 0 {
		next.IPv6 = k.withIPv6(next.IPv6)
		next.ExitAddresses = k.addressesFor(next)
		next.Bridges, observeErr = k.observeBridges(ctx, next.Bridges, members, mayAskDocker)
	} else {
		next, k.listedFor = saved{Position: next.Position, Plan: next.Plan}, nil
	}
	spec := next.spec(members, k.cfg.Tunnel, k.host)
	next.Shared = next.Bridges.shared(next.Shared, spec, k.host)
	spec.SharedBridges = next.Shared
	next.Locks = spec
	// Save first. After a crash between the two steps, the next agent must not remove new locks.
	saveErr := k.file.Save(next)
	if saveErr != nil {
		saveErr = fmt.Errorf("save the exits for the next start: %w", saveErr)
	}
	applyErr := errors.Join(observeErr, k.apply(spec))
	k.logFailure(ctx, errors.Join(saveErr, applyErr))

	applied, complete := k.lock.Applied()
	state := &State{Plan: next.Plan, Spec: applied, index: next.Position.Index}
	if spec.Active {
		state.Unseen = next.Bridges.unseen(k.host.Bridges)
		state.Problems = hostProblems(state.Unseen, k.host)
	}
	state.Problems = append(state.Problems, failures(saveErr, applyErr)...)
	k.current = next
	before := k.state.Swap(state)
	if before.Gateway != state.Gateway {
		k.addressLoop.Wake()
	}
	if src != nil && !before.Role().Equal(state.Role()) {
		src.RoleChanged()
	}
	awaitsDocker := spec.Active && k.listingOutdated()
	return saveErr == nil && applyErr == nil && complete && !awaitsDocker
}

// readPlan returns the current state with the cluster's plan, unless the saved plan is newer. known is false if neither
// the file nor the replica is reliable. The kernel may then have the locks of a previous agent, which must stay.
func (k *Keeper) readPlan(src *Sources) (next saved, known bool) {
	next, known = k.current, k.file.Exists || k.current.Position != replica.Position{}
	if src == nil {
		return next, known
	}
	src.Cluster.Read(func(v replica.View) {
		if !v.Overrules(next.Position) {
			return
		}
		position := replica.PositionOf(v.State)
		plan := planFor(v.State, k.cfg.Self, k.cfg.Docker.Members(position.Cluster), next.Plan)
		known = known || v.CaughtUp || !plan.empty()
		if known {
			next.Position, next.Plan = position, plan
		}
	})
	for _, peer := range src.Peers() {
		if peer.Subnet.Contains(next.Gateway.Transit) && !peer.Quarantined {
			next.MTU = peer.MTU
		}
	}
	return next, known
}

// observeBridges reads the host into k.host, and identifies its bridges. After an error, the last observation stays.
func (k *Keeper) observeBridges(ctx context.Context, last bridgeOwners, members map[string]string, mayAskDocker bool) (bridgeOwners, error) {
	host, err := k.lock.Observe()
	if err != nil {
		return last, err
	}
	k.host = host
	var listed map[string]string
	if mayAskDocker && k.listingOutdated() {
		if listed, err = k.cfg.Docker.Bridges(ctx); err == nil {
			k.listedFor = occupancy(host.Bridges)
		}
	}
	return last.updated(host.Bridges, listed, members), nil
}

// listingOutdated reports whether the host's bridges have changed since dockerd's last answer.
func (k *Keeper) listingOutdated() bool {
	return k.listedFor == nil || !maps.Equal(k.listedFor, occupancy(k.host.Bridges))
}

// apply makes no system call on a node without locks, except in its first call.
func (k *Keeper) apply(spec exitroute.Spec) error {
	if !spec.Active && k.unlocked {
		return nil
	}
	err := k.lock.Apply(spec, k.host)
	if err == nil && k.mayHaveStrays {
		err = k.lock.RemoveStrays()
		k.mayHaveStrays = err != nil
	}
	k.unlocked = !spec.Active && err == nil
	return err
}

func (k *Keeper) logFailure(ctx context.Context, err error) {
	if err == nil {
		k.failure = ""
	} else if err.Error() != k.failure && ctx.Err() == nil {
		k.failure = err.Error()
		k.cfg.Logger.Warn("cannot apply the exits, will retry", "err", err)
	}
}

func hostProblems(unseen []string, h exitroute.Host) (problems []cause.Finding) {
	if len(unseen) > 0 {
		problems = append(problems, cause.Finding{
			Code:    cause.Exit,
			Message: "the containers on " + strings.Join(unseen, ", ") + " have no internet access, because dockerd has not said whether their network has an exit",
		}.WithFix(cause.FixDockerRestart()))
	}
	for _, name := range h.StrictUplinks {
		problems = append(problems, cause.Finding{
			Code: cause.Exit, Subject: name,
			Message: "the strict rp_filter of " + name + " drops the internet's requests to the published ports of networks with an exit",
		}.WithFix(cause.FixRPFilter(name)))
	}
	return problems
}

func failures(saveErr, applyErr error) (problems []cause.Finding) {
	if saveErr != nil {
		problems = append(problems, cause.Finding{
			Code: cause.Exit, Message: "a reboot would lose this node's exits: " + saveErr.Error(),
			Mend: "make the data directory writable, and free space on its disk; the agent retries by itself",
		})
	}
	if applyErr != nil {
		firstError, _, _ := strings.Cut(applyErr.Error(), "\n")
		problems = append(problems, cause.Finding{
			Code: cause.Exit, Message: "the kernel has refused a rule for this node's exits: " + firstError,
			Mend: "load the kernel modules that `stellar check` names; the agent retries by itself",
		})
	}
	return problems
}
