package agent

import (
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// locateEndpoint checks whether rec's endpoint is in the task's network namespace. It also checks whether another
// container already has an endpoint there. It stores the answers in f.
func (in *inspector) locateEndpoint(ctx context.Context, rec *record, f *facts) error {
	switch {
	case rec.endpoint == nil:
		f.endpoint = placeNone
	case rec.alive() && rec.nsid == in.task.ns.ID():
		f.endpoint = placeHere
		hasCNITaskEvent := in.c.byCNI() && in.hint.pid == in.task.pid
		f.joined = hasCNITaskEvent || in.routesStale(rec) || in.c.followsDocker(rec)
		// Switching networks removes the link briefly. Reserve the namespace, so that no other container attaches an
		// endpoint there in the meantime.
		if f.switched && !in.task.claimNS() {
			return errUnknown
		}
		return nil
	case rec.proc != nil && (rec.proc.PID() != in.task.pid || rec.proc.Exited()):
		f.endpoint = placeOld
	default:
		f.endpoint = placeOther
	}
	if rec.onDockerBridge() {
		return nil // Docker has already created the interface, so a shared namespace makes no difference.
	}
	if !in.task.claimNS() {
		return errUnknown
	}
	left := rec.endpoint != nil && slices.ContainsFunc(in.c.former(), func(r *record) bool { return r.endpoint != nil })
	if own, err := in.ownsNamespace(ctx, rec); own || err != nil {
		rec.host, rec.sharesNS = nil, false
		return err
	}
	inherited := rec.endpoint != nil && rec.nsid == (netsetup.NSID{}) && !in.hint.repair
	mayHaveOtherEndpoint := in.c.nsByPath || rec.sharesNS || left
	if inherited && !mayHaveOtherEndpoint && !in.ifnamesDiffer(rec) {
		// The endpoint dates from before the agent restarted. Skip the search for other containers' endpoints, because
		// it would list the links of every container after each restart. Skipping is safe because all containers use
		// the same interface name. If another container does have an endpoint here, attaching rec fails with a name
		// conflict, and the next pass does the search.
		return nil
	}
	all, err := in.task.ns.Endpoints(ctx)
	if err != nil {
		return fmt.Errorf("find shared endpoint: %w", err)
	}
	if left && slices.ContainsFunc(all, func(e netsetup.Endpoint) bool { return in.assigner.swapOwner(rec, e) }) {
		return errInspectAgain
	}
	rec.host = in.foreignEndpoint(rec, all)
	f.foreign = rec.host != nil
	rec.sharesNS = f.foreign
	return nil
}

// ownsNamespace reports whether the inspected container is known to have an endpoint in its running task's network
// namespace. Only one container can have endpoints in a namespace. If the result is true, the caller therefore need not
// search for endpoints of other containers.
func (in *inspector) ownsNamespace(ctx context.Context, rec *record) (bool, error) {
	if in.hint.repair || slices.ContainsFunc(in.c.former(), func(r *record) bool { return r.endpoint != nil }) {
		return false, nil
	}
	if slices.ContainsFunc(in.c.order, func(r *record) bool { return r.alive() && r.nsid == in.task.ns.ID() }) {
		return true, nil
	}
	if rec.endpoint != nil && rec.nsid == (netsetup.NSID{}) {
		return in.task.ns.HasEndpoint(ctx, rec.owner)
	}
	return false, nil
}

// foreignEndpoint is given all endpoints in the task's namespace, and returns one that another container owns, or nil.
// It prefers an endpoint in rec's network.
//
// An endpoint that is marked for removal from this namespace (record.misplaced) does not count. foreignEndpoint stores
// its record in in.occupant, so that the attach waits for the removal.
func (in *inspector) foreignEndpoint(rec *record, all []netsetup.Endpoint) (found *netsetup.Endpoint) {
	for _, e := range all {
		var former *record
		if i := slices.IndexFunc(in.c.former(), func(r *record) bool { return r.owner == e.Owner }); i >= 0 {
			former = in.c.former()[i]
		}
		switch lease, _ := in.agent.cfg.Leases.Lookup(e.Owner); {
		case in.c.isCurrent(e.Owner):
		case former != nil && former.misplaced:
			in.occupant = former // This endpoint is removed before any new endpoint is created.
		case former != nil && in.c.isOwn(former) && !rec.replaceable(former):
			// Ignore this leftover endpoint, because it is the container's own.

		case found == nil || lease.Network == rec.shared.network:
			found = &e
		}
	}
	return found
}

// ifnamesDiffer reports whether any other container or attachment uses a different interface name than rec.
func (in *inspector) ifnamesDiffer(rec *record) bool {
	differs := func(r *record) bool { return r.owner != (ipam.Owner{}) && r.owner.Interface != rec.owner.Interface }
	in.agent.mu.Lock()
	defer in.agent.mu.Unlock()
	for s, c := range in.agent.containers {
		if s != in.c.subject && slices.ContainsFunc(c.shared.records, differs) {
			return true
		}
	}
	return false
}

// blocked reports whether an old link must be removed before the container can be attached.
func (in *inspector) blocked() bool {
	return slices.ContainsFunc(in.c.former(), func(r *record) bool {
		occupies := in.occupant != nil && r.misplaced && r.owner.Created == in.occupant.owner.Created
		return r.endpoint != nil && (occupies || r.dropped)
	})
}
