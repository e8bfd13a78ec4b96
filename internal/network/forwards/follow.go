package forwards

import (
	"context"
	"errors"
	"slices"
	"time"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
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

// follow returns the pin that a listener's route calls for.
func (p Planner) follow(r Route) ipam.NameOwner {
	if r.Machine.ID == "" || p.isDead(r.Machine.ID) {
		return r.Pin
	}
	isGone := func(h zone.Host) bool { return !p.admits(r.PortForward, h) || p.isDead(h.Node) }
	return p.Owners().Follow(r.Pin, &r.Container.Host, slices.DeleteFunc(slices.Clone(p.Hosts), isGone))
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
