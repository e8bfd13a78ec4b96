package agent

import (
	"cmp"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/ipam"
)

// membership is a container's requested configuration for one network.
type membership struct {
	network string
	config  *labels.Wish        // nil if the container requests no network or is rejected entirely
	refused *labels.RejectError // why the container cannot join this network
	request *Request            // nil if no attach request concerns this network
}

// requestList holds the attach requests of one container.
type requestList []Request

// sorted sorts the requests in place and returns them. CNI requests come first, followed by manual requests from oldest
// to newest. CNI requests are sorted by interface name, because clients send them concurrently and so in no fixed
// order.
func (l requestList) sorted() requestList {
	slices.SortStableFunc(l, func(x, y Request) int {
		if x.Source != SourceCNI || y.Source != SourceCNI {
			return cmp.Compare(x.Source, y.Source)
		}
		return cmp.Or(cmp.Compare(len(x.Ifname), len(y.Ifname)), cmp.Compare(x.Ifname, y.Ifname), cmp.Compare(x.Network, y.Network))
	})
	return l
}

// base returns the container's base request, or nil if there is none. The base request acts as a substitute for the
// label stellar.io/network. Every other request adds or removes one network.
func (l requestList) base() *Request {
	if i := slices.IndexFunc(l, func(r Request) bool { return r.Source == SourceCNI || r.Realm == "" }); i >= 0 {
		return &l[i]
	}
	return nil
}

// extraNetworks returns the networks that the requests add to the container. It leaves out the request that substitutes
// for the label stellar.io/network (see requestList.base).
func (l requestList) extraNetworks() (networks []string) {
	base := l.base()
	for i := range l {
		if r := &l[i]; r != base && !r.off() {
			networks = append(networks, r.network())
		}
	}
	return networks
}

// forNetwork returns the request that applies to the given network, or nil.
//
// A request may omit the network, as in `stellar endpoint attach` without --network. It then applies to the container's
// first network, which the caller passes as firstNetwork.
func (l requestList) forNetwork(network, firstNetwork string) *Request {
	base := l.base()
	for i := range l {
		if r := &l[i]; r != base && r.network() == network {
			return r
		}
	}
	if base.off() || base != nil && cmp.Or(base.Realm, firstNetwork) == network {
		return base
	}
	return nil
}

// parse combines a container's labels and attach requests into its requested configuration. It returns nil if the
// container requests no network. The ports and the host name in any request apply to the whole container. A manual
// request's port replaces a label's port, but conflicts with the port of another request.
func (l requestList) parse(c *events.Container, t labels.Trust, networks []string) (*labels.Wish, error) {
	t.Added = slices.Concat(t.Added, l.extraNetworks())
	switch base := l.base(); {
	case base.off() && len(t.Added) == 0:
		return nil, nil
	case base != nil && !base.off():
		t.Asked, t.AskedNetwork = base.Source, base.Realm
	}
	config, err := labels.Parse(c, t, networks)
	if config == nil {
		return nil, err
	}
	for _, r := range l {
		if r.Source == SourceManual {
			asked, _ := r.wish() // The request was validated when it was stored.
			config.Unpublish(asked.Publish)
		}
	}
	for _, r := range l {
		asked, _ := r.wish()
		if refused := config.Add(&labels.Wish{Hostname: asked.Hostname, Publish: asked.Publish, Source: r.Source}); refused != nil {
			refused.Strict = config.Strict && !r.pending
			return nil, refused
		}
	}
	return config, nil
}

// memberships splits a container's requested configuration by network. It omits networks that the user has detached manually.
func (a *Agent) memberships(namespace string, config *labels.Wish, requests requestList) (list []membership) {
	if config == nil {
		return nil
	}
	for _, network := range config.Networks() {
		m := membership{network: network, config: config.In(network), request: requests.forNetwork(network, config.Network)}
		switch {
		case m.request.off():
			continue
		case m.request != nil:
			asked, _ := m.request.wish() // The request was validated when it was stored.
			asked.Publish = nil
			m.config.Source, m.refused = m.request.Source, m.config.Add(asked)
			// Use the requested name even after a rejection, because the client looks up the result by that name.
			m.config.Ifname = cmp.Or(asked.Ifname, m.config.Ifname)
			// A failed `endpoint attach --network` must not kill a strict container.
			m.config.Strict = m.config.Strict && !m.request.pending
		case config.Source == SourceCNI || config.Source == SourceManual:
			m.config.Source = "label"
		}
		m.refused = cmp.Or(a.admit(network, namespace), m.refused)
		if m.refused != nil {
			m.refused.Strict = m.config.Strict
		}
		list = append(list, m)
	}
	return list
}

// fatalRefusal decides whether errors in individual networks make the whole container fail. Normally, that happens only
// if the container can join none of its networks. With stellar.io/strict=true, one rejected network is enough.
// fatalRefusal returns the first rejection if the container fails, and nil otherwise.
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
