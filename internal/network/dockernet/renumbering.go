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
			changes = append(changes, renumbering(k.store.records()[name].Original, n, h))
		}
	}
	return changes, nil
}

// predictRanges sets OldRange and NewRange in the outcomes of a dry run, for each network that is about to join the
// cluster. The three lists have the same order.
func (k *Keeper) predictRanges(requests []request, decisions []decision, h host, outcomes []api.DockerNetworkOutcome) error {
	for i, q := range requests {
		current := h.networks[q.spec.Name]
		isPlain := current.exists() && !current.isManaged() && decisions[i].record.Obstacle != connectedObstacle
		wouldGetPoolSubnet := decisions[i].isNew && q.spec.Obstacle == ""
		joins := isPlain || wouldGetPoolSubnet
		if q.action != api.DockerManage || !joins {
			continue
		}
		cluster, err := k.cfg.Cluster()
		if err != nil {
			return err
		}
		outcomes[i].OldRange = cmp.Or(current.subnet(), h.firstPool().prefix())
		outcomes[i].NewRange = cmp.Or(cluster.Networks[q.spec.Network].Prefix, cluster.Networks[ipam.DefaultNetwork].Prefix)
	}
	return nil
}

// renumbering describes how addresses change when a Stellar-managed network replaces the old network.
func renumbering(old, managed network, h host) firewall.Renumbering {
	change := firewall.Renumbering{Network: managed.Name, Old: old.segment(), New: managed.segment()}
	if !change.Old.Subnet.IsValid() {
		change.Old.Subnet, change.OldIsShared = h.firstPool().prefix(), true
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
