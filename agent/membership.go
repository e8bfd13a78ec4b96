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
	config  *labels.Wish        // nil: the container asks for nothing, or is rejected as a whole
	refused *labels.RejectError // why it cannot get that
	request *Request            // nil: labels alone ask for it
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
	t.Added = slices.Concat(t.Added, l.added())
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
		m := membership{network: network, config: wish.In(network), request: requests.about(network, wish.Network)}
		switch {
		case m.request.off():
			continue
		case m.request != nil:
			asked, _ := m.request.wish() // was valid when it was made
			asked.Publish = nil
			m.config.Source, m.refused = m.request.Source, m.config.Add(asked)
			m.config.Ifname = cmp.Or(asked.Ifname, m.config.Ifname) // also if refused: the client waits for that name
			// A failed `endpoint attach --network` must not kill a strict container.
			m.config.Strict = m.config.Strict && !m.request.pending
		case wish.Source == SourceCNI || wish.Source == SourceManual:
			m.config.Source = "label"
		}
		if m.refused = cmp.Or(a.admit(network, namespace), m.refused); m.refused != nil {
			m.refused.Strict = m.config.Strict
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

// down reports whether the record's CNI client has taken its interface down.
func (r *record) down() bool { return r.shared.request != nil && r.shared.request.Down }

// network returns the network that a request names, or the default network.
func (r *Request) network() string { return cmp.Or(r.Realm, ipam.DefaultNetwork) }
