package agent

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/ipam"
)

// Networks says which networks there are. Its methods are quick, and called concurrently.
// Whoever changes what they return, or a network's prefixes or grants, calls Agent.NetworksChanged.
type Networks interface {
	// Names are the networks that containers may ask for.
	Names() []string
	// Admits reports whether containers of a containerd namespace may use a network.
	Admits(network, namespace string) bool
	// Gone reports whether an address is of a network that was removed, for certain.
	Gone(addr netip.Addr) bool
}

// oneNetwork is that of a node that has no other.
type oneNetwork struct{}

func (oneNetwork) Names() []string            { return []string{ipam.DefaultNetwork} }
func (oneNetwork) Admits(string, string) bool { return true }
func (oneNetwork) Gone(netip.Addr) bool       { return false }

// InternalNetworks is an optional part of Networks. Without it, no network is internal.
type InternalNetworks interface {
	// Internal reports whether a network's containers cannot connect to anything outside the cluster.
	Internal(network string) bool
}

func (a *Agent) internal(network string) bool {
	n, ok := a.cfg.Networks.(InternalNetworks)
	return ok && n.Internal(network)
}

// admit returns why containers of a containerd namespace cannot be in a network, nil if they can.
func (a *Agent) admit(network, namespace string) *labels.RejectError {
	switch names := a.cfg.Networks.Names(); {
	case !slices.Contains(names, network):
		return labels.NoNetwork(labels.Printable(network), names)
	case !a.cfg.Networks.Admits(network, namespace):
		return labels.Reject("network-denied", "containers of containerd namespace %s may not use network %s (`stellar network set %[2]s --allow-namespace …` says which may)", namespace, network)
	}
	return nil
}

// networkGone reports whether the network that a record is in was removed.
func (a *Agent) networkGone(r *record) bool {
	if lease, ok := a.cfg.Leases.Lookup(r.owner); ok {
		return a.cfg.Networks.Gone(lease.Addr)
	}
	return r.endpoint != nil && a.cfg.Networks.Gone(r.endpoint.Addr)
}

// NetworksChanged queues the containers that may ask for another network than the first, those
// that were rejected, and those whose routes follow the networks' prefixes and grants.
func (a *Agent) NetworksChanged() {
	a.networksVersion.Add(1)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(anyCurrent(func(r *record) bool {
		e := &r.shown
		return e.State == StateRejected || e.State != "" && e.Network != ipam.DefaultNetwork || e.isUp() && (e.Multihomed || !e.DefaultRoute)
	}))
}
