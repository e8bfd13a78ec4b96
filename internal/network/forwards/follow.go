package forwards

import (
	"context"
	"errors"
	"slices"
	"time"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

const (
	// pinRetryInterval is the pause after a listener has failed to update a pin. The port works meanwhile.
	pinRetryInterval = 2 * time.Second
	// pinTimeout limits one attempt to update the pins, which blocks without a leader.
	pinTimeout = 10 * time.Second
)

// pinUpdate is a change of a pin that the listener has yet to replicate.
type pinUpdate struct {
	ipam.UpdatePortPin
	// ask is the node whose Report must complete the update of a legacy pin. It is empty if no report is needed.
	ask    ipam.NodeID
	isOpen bool // the listener forwards the port to that node
}

// pinUpdates returns the updates for the pins of this listener's routes.
func (p Planner) pinUpdates(all []Route) (updates []pinUpdate) {
	for _, r := range all {
		if r.Node != p.ByID(p.Self).Name || r.Pin.Node == "" {
			continue
		}
		stored := p.Stored[slices.Index(p.Ports, r.PortForward)]
		u := pinUpdate{UpdatePortPin: ipam.UpdatePortPin{Node: p.Self, Port: r.ListenPort, Added: stored.Added, From: stored.Pin, To: p.follow(r)}}
		if stored.IsLegacy() {
			u = p.completeLegacy(u, r)
		}
		if u.To != u.From {
			updates = append(updates, u)
		}
	}
	return updates
}

// follow returns the pin that a listener's route calls for. A pin follows its target to the label stellar.io/service, and
// to the replica that has the port once the pinned container has stopped or its machine is dead.
func (p Planner) follow(r Route) ipam.PortTarget {
	if r.Machine.ID == "" || p.isDead(r.Machine.ID) {
		return r.Pin
	}
	serving := r.Container.Target
	if serving.ByLabel && !r.Pin.ByLabel && !r.Container.ServiceByLabel {
		return r.Pin // Without the mark, the container may belong to a project that is not replicated yet.
	}
	pinnedRuns := slices.ContainsFunc(p.Containers(r.PortForward), func(c Container) bool { return r.Pin.IsSame(c.Target) && !p.isDead(c.Node) })
	if pinnedRuns && !r.Pin.IsSame(serving) {
		return r.Pin
	}
	return serving
}

func (p Planner) isDead(node ipam.NodeID) bool { return p.peer(node).State == monitor.Dead }

// syncPins is a loop.Round that replicates the pending updates of this listener's pins. Without one, it sends nothing.
func (k *Keeper) syncPins(ctx context.Context, src Sources) (next time.Duration, err error) {
	k.mu.Lock()
	updates := k.updates
	k.mu.Unlock()
	if len(updates) == 0 {
		return 0, nil
	}
	if err := replicate(ctx, src, updates); err != nil {
		k.log.Debug("cannot update the pin of a forwarded port, will retry", "err", err)
		return 0, err
	}
	return auditInterval, nil // A restore may undo an update before a round has seen it.
}

// replicate proposes each update. It goes on after a failure, and returns the errors.
func replicate(ctx context.Context, src Sources, updates []pinUpdate) error {
	ctx, cancel := context.WithTimeout(ctx, pinTimeout)
	defer cancel()
	commands, err := withReports(ctx, src.Reports, updates)
	for _, c := range commands {
		err = errors.Join(err, src.Propose(ctx, c))
	}
	return err
}
