package agent

import "slices"

// role is the part of one interface among those of its container.
type role struct {
	position   int
	multihomed bool // there are others
	primary    bool // it has the default route and the published ports
}

// primaryOf returns the index of the first usable network that is not internal; without one,
// that of the first usable one, or 0.
func (a *Agent) primaryOf(networks []string, usable func(int) bool) int {
	fallback := -1
	for i, network := range networks {
		switch {
		case !usable(i):
		case len(networks) == 1 || !a.internal(network):
			return i
		case fallback < 0:
			fallback = i
		}
	}
	return max(fallback, 0)
}

// assignRoles gives each current record its role, and the ports to the primary one. It reports
// whether a role has changed.
func (s *assigner) assignRoles() (changed bool) {
	records := s.c.current()
	primary := s.choosePrimary(records)
	for i, r := range records {
		was := r.role
		r.role = role{position: i, multihomed: len(records) > 1, primary: i == primary}
		changed = changed || r.role != was
		switch {
		case r.config == nil:
		case i == primary:
			r.config.Publish = s.c.shared.evaluated.config.Publish
		default:
			r.config.Publish = nil
		}
	}
	s.c.order = s.c.passOrder()
	return changed
}

// choosePrimary returns the index of the record that gets the default route and the ports. While
// the container has an endpoint, they move only to a record that has one: its attach may fail.
func (s *assigner) choosePrimary(records []*record) int {
	if len(records) == 1 {
		return 0
	}
	allowed := func(r *record) bool { // an endpoint that outlives a refusal keeps its role
		return !r.down() && (r.refused == nil || r.endpoint != nil && !s.agent.networkGone(r)) && (!r.unavailable || r.alive())
	}
	linked := func(r *record) bool { return allowed(r) && r.endpoint != nil && (r.proc == nil || r.alive()) }
	anyLinked := slices.ContainsFunc(records, linked)
	var networks []string
	for _, r := range records {
		networks = append(networks, r.shared.network)
	}
	return s.agent.primaryOf(networks, func(i int) bool {
		r := records[i]
		return linked(r) || allowed(r) && (r.role.primary || !anyLinked)
	})
}

// noteAvailability records whether the outcome of the record's steps rules out its network. A
// port that cannot be published does not: it would fail in any network. A strict container needs
// all its networks, so its roles stay.
func (p *pass) noteAvailability(rec *record, err error) {
	refused, rejected := asRejection(err)
	switch {
	case err == nil, rec.strict():
		rec.unavailable = false
	case rejected:
		rec.unavailable = refused.Code != "port-taken" && refused.Code != "publish"
	default:
		_, leased := p.agent.cfg.Leases.Lookup(rec.owner)
		rec.unavailable = rec.unavailable || !leased
	}
}

// routesStale reports whether the endpoint's routes may not be those for its role and the node's
// networks. A default route alone never needs a change.
func (in *inspector) routesStale(rec *record) bool {
	return rec.routesFor != rec.role || (rec.role.multihomed || !rec.routed) && rec.routesVersion != in.agent.networkVersion(rec.shared.network)
}

// passOrder returns the current records in the order of a pass. Those that may have to give up
// the default route and the ports come before the primary one.
func (c *container) passOrder() []*record {
	var first, rest []*record
	for _, r := range c.current() {
		if !r.role.primary && (r.endpoint != nil || r.published.unknown || len(r.published.ports) > 0) {
			first = append(first, r)
		} else {
			rest = append(rest, r)
		}
	}
	return append(first, rest...)
}
