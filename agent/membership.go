package agent

import (
	"cmp"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/ipam"
)

// membership is what a container asks for in one network.
type membership struct {
	network string
	wish    *labels.Wish        // nil: the container asks for nothing, or is rejected as a whole
	refused *labels.RejectError // why it cannot get that
	asked   *Request            // nil: labels alone ask for it
}

// requestList is the requests of one container.
type requestList []Request

// sorted puts the requests in the order of their networks, and returns them. CNI clients send their
// ADDs concurrently, so those go by interface name. Requests by hand follow, oldest first.
func (l requestList) sorted() requestList {
	slices.SortStableFunc(l, func(x, y Request) int {
		if x.Source != SourceCNI || y.Source != SourceCNI {
			return cmp.Compare(x.Source, y.Source)
		}
		return cmp.Or(cmp.Compare(len(x.Ifname), len(y.Ifname)), cmp.Compare(x.Ifname, y.Ifname), cmp.Compare(x.Network, y.Network))
	})
	return l
}

// base returns the request that stands in for the label stellar.io/network, nil if there is none.
// Each of the others adds or removes one network.
func (l requestList) base() *Request {
	if i := slices.IndexFunc(l, func(r Request) bool { return r.Source == SourceCNI || r.Realm == "" }); i >= 0 {
		return &l[i]
	}
	return nil
}

// added returns the networks that the requests other than the base add.
func (l requestList) added() (networks []string) {
	base := l.base()
	for i := range l {
		if r := &l[i]; r != base && !r.off() {
			networks = append(networks, r.network())
		}
	}
	return networks
}

// about returns the request for a network, nil if there is none. first is the first listed network.
func (l requestList) about(network, first string) *Request {
	base := l.base()
	for i := range l {
		if r := &l[i]; r != base && r.network() == network {
			return r
		}
	}
	if base.off() || base != nil && cmp.Or(base.Realm, first) == network {
		return base
	}
	return nil
}

// parse reads what a container asks for by its labels and requests together; nil: nothing. Ports
// and the host name belong to the container, whichever request brings them.
func (l requestList) parse(c *events.Container, t labels.Trust, networks []string) (*labels.Wish, error) {
	t.Added = l.added()
	switch base := l.base(); {
	case base.off() && len(t.Added) == 0:
		return nil, nil
	case base != nil && !base.off():
		t.Asked, t.AskedNetwork = base.Source, base.Realm
	}
	wish, err := labels.Parse(c, t, networks)
	if wish == nil {
		return nil, err
	}
	for _, r := range l {
		asked, _ := r.wish() // was valid when it was made
		if refused := wish.Add(&labels.Wish{Hostname: asked.Hostname, Publish: asked.Publish, Source: r.Source}); refused != nil {
			refused.Strict = wish.Strict && !r.pending
			return nil, refused
		}
	}
	return wish, nil
}

// memberships splits a container's wish by network, without the networks that were detached by
// hand.
func (a *Agent) memberships(namespace string, wish *labels.Wish, requests requestList) (list []membership) {
	if wish == nil {
		return nil
	}
	for _, network := range wish.Networks() {
		m := membership{network: network, wish: wish.In(network), asked: requests.about(network, wish.Network)}
		switch {
		case m.asked.off():
			continue
		case m.asked != nil:
			asked, _ := m.asked.wish() // was valid when it was made
			asked.Publish = nil
			m.wish.Source, m.refused = m.asked.Source, m.wish.Add(asked)
			m.wish.Ifname = cmp.Or(asked.Ifname, m.wish.Ifname) // also if refused: the client waits for that name
			// A failed `endpoint attach --network` must not kill a strict container.
			m.wish.Strict = m.wish.Strict && !m.asked.pending
		case wish.Source == SourceCNI || wish.Source == SourceManual:
			m.wish.Source = "label"
		}
		if m.refused = cmp.Or(a.admit(network, namespace), m.refused); m.refused != nil {
			m.refused.Strict = m.wish.Strict
		}
		list = append(list, m)
	}
	return list
}

// fatalRefusal returns why a container cannot start as it asks: it gets none of its networks, or
// is strict and lacks one. It returns nil if it can.
func fatalRefusal(list []membership) *labels.RejectError {
	var first *labels.RejectError
	all := true
	for _, m := range list {
		first, all = cmp.Or(first, m.refused), all && m.refused != nil
	}
	if first != nil && (all || first.Strict) {
		return first
	}
	return nil
}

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
func (j *job) assignRoles() (changed bool) {
	records := j.current()
	primary := j.choosePrimary(records)
	for i, r := range records {
		was := r.role
		r.role = role{position: i, multihomed: len(records) > 1, primary: i == primary}
		changed = changed || r.role != was
		switch {
		case r.wish == nil:
		case i == primary:
			r.wish.Publish = j.judged.wish.Publish
		default:
			r.wish.Publish = nil
		}
	}
	j.order = j.passOrder()
	j.record = j.order[0]
	return changed
}

// choosePrimary returns the index of the record that gets the default route and the ports. While
// the container has an endpoint, they move only to a record that has one: its attach may fail.
func (j *job) choosePrimary(records []*record) int {
	if len(records) == 1 {
		return 0
	}
	allowed := func(r *record) bool { // an endpoint that outlives a refusal keeps its role
		return !r.down() && (r.refused == nil || r.endpoint != nil && !j.networkGone(r)) && (!r.unavailable || r.alive())
	}
	linked := func(r *record) bool { return allowed(r) && r.endpoint != nil && (r.proc == nil || r.alive()) }
	anyLinked := slices.ContainsFunc(records, linked)
	var networks []string
	for _, r := range records {
		networks = append(networks, r.network)
	}
	return j.primaryOf(networks, func(i int) bool {
		r := records[i]
		return linked(r) || allowed(r) && (r.role.primary || !anyLinked)
	})
}

// noteAvailability records whether the outcome of the record's steps rules out its network. A
// port that cannot be published does not: it would fail in any network. A strict container needs
// all its networks, so its roles stay.
func (j *job) noteAvailability(err error) {
	refused, rejected := asRejection(err)
	switch {
	case err == nil, j.strict():
		j.unavailable = false
	case rejected:
		j.unavailable = refused.Code != "port-taken" && refused.Code != "publish"
	default:
		_, leased := j.cfg.Leases.Lookup(j.owner)
		j.unavailable = j.unavailable || !leased
	}
}

// explainMissingRoute shows on the other endpoints why the primary one is rejected.
func (j *job) explainMissingRoute() {
	i := slices.IndexFunc(j.order, func(r *record) bool { return r.role.primary && r.shown.State == StateRejected })
	if i < 0 {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.order {
		if r.shown.isUp() && r.shown.Reason == "" {
			r.shown.Reason = "no default route and no published ports: " + j.order[i].shown.Reason
		}
	}
}

// down reports whether the record's CNI client has taken its interface down.
func (r *record) down() bool { return r.asked != nil && r.asked.Down }

// routesStale reports whether the endpoint's routes may not be those for its role and the node's
// networks. A default route alone never needs a change.
func (j *job) routesStale() bool {
	return j.routesFor != j.role || (j.role.multihomed || !j.routed) && j.routesVersion != j.networkVersion(j.network)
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

// network returns the network that a request names, or the default network.
func (r *Request) network() string { return cmp.Or(r.Realm, ipam.DefaultNetwork) }
