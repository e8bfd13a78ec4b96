package dockernet

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/ipam"
)

// Renumberings returns the old and new addresses of each Docker network that Stellar manages. Networks without
// containers are skipped. The method is read-only, so it does not wait for a running conversion.
func (k *Keeper) Renumberings(ctx context.Context) (changes []firewall.Renumbering, err error) {
	cluster, err := k.cfg.Cluster()
	if err != nil || len(cluster.Bridges) == 0 || k.daemon.DaemonPID() == "" {
		return nil, err
	}
	h, err := k.daemon.observe(ctx)
	if err != nil {
		return nil, err
	}
	if err := k.daemon.readInfo(ctx, &h); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(h.networks)) {
		if n := h.networks[name]; n.isManaged() && len(h.members(n)) > 0 {
			changes = append(changes, renumbering(k.store.records()[name].Original, n, cluster, h))
		}
	}
	return changes, nil
}

// predictRenumberings adds the expected address changes to the outcomes of a dry run. It also lists the firewall rules
// that would stop matching. outcomes[i] must belong to decisions[i].
func (k *Keeper) predictRenumberings(ctx context.Context, decisions []decision, h host, outcomes []api.DockerNetworkOutcome) error {
	var changes []firewall.Renumbering
	for i, d := range decisions {
		r := d.replacement
		if r == nil || !r.target().isManaged() || r.From.subnet() == r.target().subnet() {
			continue
		}
		cluster, err := k.cfg.Cluster()
		if err != nil {
			return err
		}
		old := d.record.Original
		if r.From.exists() {
			old = r.From
		}
		change := renumbering(old, r.target(), cluster, h)
		outcomes[i].OldRange, outcomes[i].NewRange = change.Old.Subnet, change.New.Subnet
		changes = append(changes, change)
	}
	if len(changes) == 0 {
		return nil
	}
	// Firewall returns partial results on an error. Use them, and return the error afterwards.
	rules, err := k.cfg.Firewall(ctx)
	for _, rule := range rules.Outdated(changes) {
		for i := range outcomes {
			if slices.Contains(rule.Networks, outcomes[i].Name) {
				outcomes[i].FirewallRules = append(outcomes[i].FirewallRules, rule.Description)
			}
		}
	}
	return err
}

// renumbering describes how addresses change when a Stellar-managed network replaces the old network.
func renumbering(old, managed network, c Cluster, h host) firewall.Renumbering {
	change := firewall.Renumbering{Network: managed.Name, Old: old.segment(), New: managed.segment()}
	if change.New.Subnet == unassigned {
		// The new subnet is not allocated yet, so use the cluster's whole range.
		change.New.Subnet, change.New.Gateway = c.Networks[ipam.DefaultNetwork].Prefix, netip.Addr{}
	}
	if !change.Old.Subnet.IsValid() {
		// There is no old subnet, so use Docker's first address pool.
		pool := slices.Concat(h.info.DefaultAddressPools, builtinPools)[0]
		// The ParsePrefix error is safe to ignore, because dockerd validates its pools.
		change.Old.Subnet, _ = netip.ParsePrefix(pool.Base)
		change.OldIsShared = true
	}
	for name, other := range h.networks {
		// Check whether Docker has given the old addresses to another network.
		if name != managed.Name && other.subnet().Overlaps(change.Old.Subnet) {
			change.OldIsShared = true
		}
	}
	return change
}

// segment returns the network's addresses and bridge name. If the network has neither an ID nor a configured bridge
// name, the result has a dummy name in Docker's format, br-000000000000.
func (n network) segment() firewall.Segment {
	const idDigits = 12
	s := firewall.Segment{Subnet: n.subnet(), Bridge: cmp.Or(n.Options[bridgeNameOption], "br-"+(n.ID + "000000000000")[:idDigits])}
	if s.Subnet.IsValid() {
		// Docker may omit the gateway of a user-chosen subnet. ParseAddr then fails, which correctly leaves Gateway
		// unset.
		s.Gateway, _ = netip.ParseAddr(n.IPAM.Config[0].Gateway)
	}
	return s
}
