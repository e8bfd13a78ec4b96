package agent

import (
	"net/netip"
	"slices"
	"sync"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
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

// refuseWayOut returns a rejection if all of a container's networks are internal, and its engine's default bridge leads
// outside. An engine adds that bridge unasked. So the rule spares a container whose user has listed its networks to the
// engine, as Docker networks or CNI networks.
func (a *Agent) refuseWayOut(c *events.Container, list []membership) *labels.RejectError {
	isOpen := func(m membership) bool { return !a.cfg.Networks.Internal(m.network) }
	bypassesEngine := func(m membership) bool { return m.config.Source != sourceDocker && m.config.Source != SourceCNI }
	i := slices.IndexFunc(list, bypassesEngine)
	if i < 0 || slices.ContainsFunc(list, isOpen) || !onDefaultBridge(c) {
		return nil
	}
	rejection := labels.Reject("internal", "network %s is internal, but the container's default bridge leads outside: use --network none", list[i].network)
	rejection.Strict = list[i].config.Strict
	return rejection
}

// onDefaultBridge reports whether a container is on the network bridge of Docker or nerdctl.
func onDefaultBridge(c *events.Container) bool {
	if c.Docker != nil {
		return c.Docker.OnDefaultBridge
	}
	return slices.Contains(chosen(c).cniNetworks, "bridge")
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
