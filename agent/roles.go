package agent

import "slices"

// role describes how an interface relates to the other interfaces of its container.
type role struct {
	position   int
	multihomed bool // the container has several Stellar interfaces
	primary    bool // this interface has the default route and the published ports
}

// primaryOf returns the index of the first usable network that is not internal. It falls back to the first usable
// internal network, and then to 0.
func (a *Agent) primaryOf(networks []string, usable func(int) bool) int {
	fallback := -1
	for i, network := range networks {
		switch {
		case !usable(i):
		case len(networks) == 1 || !a.cfg.Networks.Internal(network):
			return i
		case fallback < 0:
			fallback = i
		}
	}
	return max(fallback, 0)
}

// assignRoles sets the role of each current record, and assigns the published ports to the primary record. It reports
// whether any role has changed.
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

// choosePrimary returns the index of the primary record, which carries the default route and the published ports.
//
// If the container already has a working endpoint, the role never moves to a network that has yet to be attached. That
// attach could fail and leave the container without a default route.
func (s *assigner) choosePrimary(records []*record) int {
	if len(records) == 1 {
		return 0
	}
	allowed := func(r *record) bool { // A rejected record keeps its role as long as its endpoint exists.
		if r.down() {
			return false
		}
		staysInNetwork := r.refused == nil || r.endpoint != nil && !s.agent.networkGone(r)
		return staysInNetwork && (!r.unavailable || r.alive())
	}
	linked := func(r *record) bool {
		if !allowed(r) || r.endpoint == nil {
			return false
		}
		return r.proc == nil || r.alive()
	}
	anyLinked := slices.ContainsFunc(records, linked)
	var networks []string
	for _, r := range records {
		networks = append(networks, r.shared.network)
	}
	return s.agent.primaryOf(networks, func(i int) bool {
		r := records[i]
		if linked(r) {
			return true
		}
		return allowed(r) && (r.role.primary || !anyLinked)
	})
}

// noteAvailability sets rec.unavailable if err shows that the record's network cannot serve as the primary network. It
// ignores a failure to publish a port, which would occur in any network. It also ignores all errors of a strict
// container. Such a container needs all its networks, so choosing another primary would not help.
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

// routesStale reports whether the endpoint's routes need an update because its role or the node's networks have
// changed. Changes to the networks do not affect an endpoint that has only a default route.
func (in *inspector) routesStale(rec *record) bool {
	if rec.routesFor != rec.role {
		return true
	}
	hasNetworkRoutes := rec.role.multihomed || !rec.routed
	return hasNetworkRoutes && rec.routesVersion != in.agent.networkVersion(rec.shared.network)
}

// passOrder returns the current records in the order in which a pass handles them. A non-primary record comes first if
// it may still hold the default route or published ports. It must release these before the primary record can take them
// over.
func (c *container) passOrder() []*record {
	var first, rest []*record
	for _, r := range c.current() {
		mayHoldRouteOrPorts := r.endpoint != nil || r.published.unknown || len(r.published.ports) > 0
		if !r.role.primary && mayHoldRouteOrPorts {
			first = append(first, r)
		} else {
			rest = append(rest, r)
		}
	}
	return append(first, rest...)
}
