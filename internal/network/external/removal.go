package external

import (
	"context"
	"maps"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// The removal of a service voids the pins that name it, so that a later service of that name does not get its forwarded
// ports. A worker may not change pins, and a removal needs no leader. So the node records the removal, and refuses to
// deliver a port whose pin is older.

// revisionTimeout limits how long a command or a round waits for a leader to date a removal.
const revisionTimeout = 2 * time.Second

// removals maps the name of each removed service to a revision of the replicated state that is not older than the removal.
// The revision is zero until a leader has answered, because the node's replica may lack a pin.
type removals map[string]ipam.Revision

// with returns a copy that has an undated removal of the named service.
func (r removals) with(name string) removals {
	out := removals{}
	maps.Copy(out, r)
	out[name] = ipam.Revision{}
	return out
}

func (r removals) hasUndated() bool {
	return slices.Contains(slices.Collect(maps.Values(r)), ipam.Revision{})
}

// VoidsPin reports whether the named service has been removed since a port was pinned to it at the given revision.
func (k *Keeper) VoidsPin(name string, pinned ipam.Revision) bool {
	removed, wasRemoved := k.current().Removed[name]
	isUndated := removed == ipam.Revision{}
	return wasRemoved && (isUndated || pinned.Compare(removed) <= 0)
}

// RefusePin returns an error while a new pin of the named service would be void, because no leader has dated the removal
// of an earlier service of that name. node is this node's name.
func (k *Keeper) RefusePin(name, node string) error {
	if removed, wasRemoved := k.current().Removed[name]; !wasRemoved || removed != (ipam.Revision{}) {
		return nil
	}
	return api.Errorf(api.CodeNoLeader, "node %s has removed an earlier external service %s, and has not reached the leader since", node, name).
		WithHint("try again; if this lasts, `stellar status` on " + node + " shows the cause")
}

// dateRemovals gives each undated removal the cluster's present revision, and reports whether all removals have one. Until
// then all pins of those names stay void, and the rounds retry. The caller has the turn.
func (k *Keeper) dateRemovals(ctx context.Context) (dated bool) {
	r := k.current()
	if !r.Removed.hasUndated() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, revisionTimeout)
	defer cancel()
	now, err := k.cfg.Revision(ctx)
	if err != nil {
		return false
	}
	r.Removed = maps.Clone(r.Removed)
	for name, removed := range r.Removed {
		if removed == (ipam.Revision{}) {
			r.Removed[name] = now
		}
	}
	return k.save(r) == nil
}
