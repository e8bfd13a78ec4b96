package agent

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore/holder"
)

// simNetworks are three networks, of which back is internal. They share the holder's subnet, so
// the world remembers which network an owner's lease is for.
type simNetworks struct{ oneNetwork }

func (simNetworks) Names() []string              { return []string{ipam.DefaultNetwork, "front", "back"} }
func (simNetworks) Internal(network string) bool { return network == "back" }

func (s simLeases) Lookup(o ipam.Owner) (holder.Lease, bool) {
	lease, ok := s.Holder.Lookup(o)
	if ok {
		lease.Network = s.w.networks[o]
	}
	return lease, ok
}

func (h *simHandle) Endpoints(context.Context) (all []netsetup.Endpoint, err error) {
	if err := h.n.w.effect(h.n.l, "endpoint"); err != nil {
		return nil, err
	}
	for _, l := range h.n.linksIn(h.p.ns) {
		all = append(all, l.Endpoint)
	}
	return all, nil
}

func (h *simHandle) HasEndpoint(_ context.Context, o ipam.Owner) (bool, error) {
	if err := h.n.w.effect(h.n.l, "endpoint"); err != nil {
		return false, err
	}
	l := h.n.link(o)
	return l != nil && l.ns == h.p.ns, nil
}

func (k *simKernel) linksIn(ns *simNS) []*simLink {
	return slices.DeleteFunc(slices.Clone(k.links), func(l *simLink) bool { return l.ns != ns })
}

// listed returns the networks of a container's label.
func (x *simContainer) listed() []string {
	if x.Labels == nil {
		return nil
	}
	return strings.Split(strings.ReplaceAll(x.Labels[labels.Network], "true", ipam.DefaultNetwork), ",")
}

// primary returns the network that must have the container's default route and ports. A network
// in which it has no address is passed over, unless the container is strict; checkEndpoint verifies
// that none was free.
func (x *simContainer) primary(shown []Endpoint) string {
	usable := slices.DeleteFunc(x.listed(), func(network string) bool {
		return x.Labels[labels.Strict] == "" && slices.ContainsFunc(shown, func(e Endpoint) bool {
			return e.Network == network && e.State == StateRejected && !e.Address.IsValid()
		})
	})
	external := slices.DeleteFunc(slices.Clone(usable), simNetworks{}.Internal)
	return slices.Concat(external, usable, x.listed())[0]
}

// asksFor reports whether a container's labels ask for the owner's network and interface name.
func (w *world) asksFor(x *simContainer, o ipam.Owner) bool {
	position := slices.Index(x.listed(), w.networks[o])
	if name := x.Labels[labels.Ifname]; name != "" && position == 0 {
		return o.Interface == name
	}
	return position >= 0 && strings.HasPrefix(o.Interface, "eth")
}

// checkNetworks: a container with valid labels is shown once in each of its networks, in their
// order, and has no link in another. Only the primary one has the default route and the ports.
func (w *world) checkNetworks(x *simContainer, shown []Endpoint, links []*simLink) {
	if x.Labels == nil || x.Labels[labels.MTU] != "" {
		return
	}
	var networks []string
	for _, e := range shown {
		networks = append(networks, e.Network)
	}
	// A namespace that outlives its task keeps its link.
	if live := x.proc != nil && !x.proc.dead; len(shown) != len(x.listed()) || live && shown[0].isUp() && !slices.Equal(networks, x.listed()) {
		w.breaks("at the end %s asks for %v and is shown in %v", x.Key, x.listed(), networks)
	}
	for _, l := range links {
		if l.Owner.Created != x.Created.UnixNano() {
			continue
		}
		network := w.networks[l.Owner]
		_, published := w.k.ports.published[l.Owner]
		primary := network == x.primary(shown)
		switch {
		case !slices.Contains(x.listed(), network):
			w.breaks("at the end %s has a link in %s", x.Key, network)
		case (l.gateway || published) && !primary, primary && l.gateway == l.ns.ownNetwork && !x.hadOwnNetwork:
			w.breaks("at the end %s has in %s: default route %t, ports %t; its primary network is %s", x.Key, network, l.gateway, published, x.primary(shown))
		case l.multihomed != (len(shown) > 1) || l.position != slices.Index(x.listed(), network):
			w.breaks("at the end %s has in %s the routes of position %d, multihomed %t", x.Key, network, l.position, l.multihomed)
		case primary && x.Labels[labels.Publish] != "" && len(w.k.ports.published) == 0:
			w.breaks("at the end the port of %s, which nobody has, is not published", x.Key)
		}
	}
}
