package agent

import (
	"net/netip"
	"slices"
	"sync"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/ipam"
)

// Networks says which networks there are. Its own methods are quick. All methods are called concurrently.
// Whoever changes what they return, or a network's prefixes or grants, calls Agent.NetworksChanged.
type Networks interface {
	// Names are the networks that containers may ask for.
	Names() []string
	// Admits reports whether containers of a containerd namespace may use a network.
	Admits(network, namespace string) bool
	// Gone reports whether an address is of a network that was removed, for certain.
	Gone(addr netip.Addr) bool
	// Internal reports whether a network's containers cannot connect to anything outside the cluster.
	Internal(network string) bool
	// Fingerprints returns a text for each network that changes with anything that its containers depend on.
	Fingerprints() map[string]string
	// PlaceService decides whether a compose container belongs on this node. Any verdict except workload.Placed is
	// provisional: the agent asks again after the next call of Agent.NetworksChanged.
	PlaceService(workload.Container) workload.Verdict

	DockerNetworks
}

// admit returns why containers of a containerd namespace cannot be in a network, nil if they can.
func (a *Agent) admit(network, namespace string) *labels.RejectError {
	switch names := a.cfg.Networks.Names(); {
	case !slices.Contains(names, network):
		return labels.NoNetwork(labels.Printable(network), names)
	case !a.cfg.Networks.Admits(network, namespace):
		return labels.Reject("network-denied", "containerd namespace %s may not use network %s (allow it with `stellar network set %[2]s --allow-namespace …`)", namespace, network)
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

// networkVersions tracks when each network has changed last.
type networkVersions struct {
	mu           sync.Mutex        // guards all below
	latest       uint64            // counts the calls of update
	fingerprints map[string]string // at the last call; nil: not known
	versions     map[string]uint64 // latest at the network's last change
}

// update takes the present fingerprints, and returns a condition that holds for the networks that
// have changed, come or gone.
func (v *networkVersions) update(networks Networks) (changed func(network string) bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	before, now := v.fingerprints, networks.Fingerprints()
	changed = func(network string) bool { return before == nil || before[network] != now[network] }
	v.latest++
	versions := map[string]uint64{}
	for _, network := range networks.Names() {
		versions[network] = v.versions[network]
		if changed(network) {
			versions[network] = v.latest
		}
	}
	v.fingerprints, v.versions = now, versions
	return changed
}

// networkVersion returns a number that changes whenever the routes of a network's containers may.
func (a *Agent) networkVersion(network string) uint64 {
	a.networks.mu.Lock()
	defer a.networks.mu.Unlock()
	return a.networks.versions[network]
}

// NetworksChanged queues the containers that lack a network, and those that depend on one that has
// changed. An only interface in the default network depends on nothing.
func (a *Agent) NetworksChanged() {
	changed := a.networks.update(a.cfg.Networks)
	affected := anyCurrent(func(r *record) bool {
		e := &r.shared.shown
		if e.State == StateRejected || e.State == StateRetrying || e.Address.IsValid() && a.cfg.Networks.Gone(e.Address) {
			return true
		}
		depends := e.State != "" && e.Network != ipam.DefaultNetwork || e.isUp() && (e.Multihomed || !e.DefaultRoute)
		return depends && (changed(e.Network) || changed(r.shared.network))
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(func(c *container) bool {
		isRefused := c.shared.evaluated != nil && c.shared.evaluated.refused != nil
		return isRefused || c.shared.unplaced || affected(c)
	})
}
