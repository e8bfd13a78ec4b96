package agent

import (
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// place fills in where the endpoint is, seen from the opened namespace, and whether another
// owner's endpoint is there.
func (in *inspector) place(ctx context.Context, rec *record, f *facts) error {
	switch {
	case rec.endpoint == nil:
		f.endpoint = placeNone
	case rec.alive() && rec.nsid == in.task.ns.ID():
		f.endpoint = placeHere
		f.joined = in.c.byCNI() && in.hint.pid == in.task.pid || in.routesStale(rec) || in.c.followsDocker(rec)
		if f.switched && !in.task.claimNS() { // the namespace is without the link for a moment
			return errUnknown
		}
		return nil
	case rec.proc != nil && (rec.proc.PID() != in.task.pid || rec.proc.Exited()):
		f.endpoint = placeOld
	default:
		f.endpoint = placeOther
	}
	if rec.onDockerBridge() {
		return nil // the interface is there already, whoever shares the namespace
	}
	if !in.task.claimNS() {
		return errUnknown
	}
	left := rec.endpoint != nil && slices.ContainsFunc(in.c.former(), func(r *record) bool { return r.endpoint != nil })
	if own, err := in.ownsNamespace(ctx, rec); own || err != nil {
		rec.host, rec.sharesNS = nil, false
		return err
	}
	if rec.endpoint != nil && rec.nsid == (netsetup.NSID{}) && !in.hint.repair && !in.c.nsByPath && !rec.sharesNS && !left && !in.ifnamesDiffer(rec) {
		// Most likely it is here: an earlier agent has made it. If another container's is here
		// instead, the attach fails on the interface name. That saves a dump of all links for
		// each adopted endpoint.
		return nil
	}
	all, err := endpointsIn(ctx, in.task.ns)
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

// ownsNamespace reports whether the opened namespace is known to have an endpoint of the container,
// and so none of another one. That saves a dump of all links.
func (in *inspector) ownsNamespace(ctx context.Context, rec *record) (bool, error) {
	if in.hint.repair || slices.ContainsFunc(in.c.former(), func(r *record) bool { return r.endpoint != nil }) {
		return false, nil
	}
	if slices.ContainsFunc(in.c.order, func(r *record) bool { return r.alive() && r.nsid == in.task.ns.ID() }) {
		return true, nil
	}
	if p, ok := in.task.ns.(linkChecker); ok && rec.endpoint != nil && rec.nsid == (netsetup.NSID{}) {
		return p.hasEndpoint(ctx, rec.owner)
	}
	return false, nil
}

// foreignEndpoint returns the endpoint of another container among those of the opened namespace,
// if possible one in the record's network; nil if there is none. It notes an occupant.
func (in *inspector) foreignEndpoint(rec *record, all []netsetup.Endpoint) (found *netsetup.Endpoint) {
	for _, e := range all {
		var former *record
		if i := slices.IndexFunc(in.c.former(), func(r *record) bool { return r.owner == e.Owner }); i >= 0 {
			former = in.c.former()[i]
		}
		switch lease, _ := in.agent.cfg.Leases.Lookup(e.Owner); {
		case in.c.isCurrent(e.Owner):
		case former != nil && former.misplaced:
			in.occupant = former // it is removed before anything is made
		case former != nil && in.c.isOwn(former) && !rec.replaceable(former): // of another of its networks
		case found == nil || lease.Network == rec.shared.network:
			found = &e
		}
	}
	return found
}

// ifnamesDiffer reports whether an owner of another subject has another interface name than the
// present owner.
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

// blocked reports whether a former link is left that has to go before anything is attached.
func (in *inspector) blocked() bool {
	return slices.ContainsFunc(in.c.former(), func(r *record) bool {
		occupies := in.occupant != nil && r.misplaced && r.owner.Created == in.occupant.owner.Created
		return r.endpoint != nil && (occupies || r.dropped)
	})
}
