package forwards

import (
	"maps"
	"slices"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dns/zone"
)

// Preview returns the Directory of a state with this node's derived pins, and all containers of the cluster. The caller
// may change the Directory's ports, and then calls SetHosts.
//
// A container's project and labels are replicated after its address. So this node's own containers come from the agent,
// which knows them completely.
func (k *Keeper) Preview(v replica.View) (Directory, []zone.Host) {
	_, previous := k.Routes()
	d, hosts := DirectoryOf(v), feeder.HostsOf(v.State)
	d.inherit(previous)
	src := k.sources.Load()
	if src == nil {
		return d, hosts
	}
	d.voidPins(k.self, src.VoidsPin, previous)
	if src.Own.Observed() {
		hosts = slices.DeleteFunc(hosts, func(h zone.Host) bool { return h.Node == k.self })
		hosts = slices.AppendSeq(hosts, maps.Values(src.Own.Report().Hosts))
	}
	return d, hosts
}

// HidesClients reports whether a container of this node would see a private address in place of each client's. It is
// false if the container cannot be inspected.
func (k *Keeper) HidesClients(c Container, protocol uint8) bool {
	src := k.sources.Load()
	if src == nil || len(c.Leases) == 0 {
		return c.Target.External
	}
	return hidesClients(c, newDeliveries(*src, portforward.Spec{}).to(c.Leases, protocol))
}
