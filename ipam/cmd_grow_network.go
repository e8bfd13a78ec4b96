package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// GrowNetwork extends the address space of a network. The command is idempotent, and has two forms.
//
// If Prefix is set, it is added to the network. Every member that lacks a subnet then gets one, unless the network
// belongs to a compose project. Like CreateNetwork, this can fail with ErrPrefixInUse or ErrReclaiming.
//
// If Prefix is zero, the command claims a subnet for Node, and adds a prefix automatically if the network is full.
// ClaimSubnet does the same, but adds a prefix only once the cluster has reached feature level 3 (see Level).
// GrowNetwork has no such restriction, because its own log entry raises the cluster to that level.
type GrowNetwork struct {
	Node    NodeID
	Network string
	Prefix  netip.Prefix
}

func (c GrowNetwork) apply(t *tx) Result {
	if !c.Prefix.IsValid() {
		return ClaimSubnet{Node: c.Node, Network: c.Network}.apply(t)
	}
	n, err := t.inNetwork(c.Network)
	if err != nil || slices.Contains(n.Prefixes(), c.Prefix) {
		return Result{Err: err}
	}
	n = n.with(c.Prefix)
	if err := n.validate(); err != nil {
		return Result{Err: err}
	}
	if t.cluster.Reclaim {
		return Result{Err: fmt.Errorf("generation %d: %w", t.cluster.Generation, ErrReclaiming)}
	}
	if err := t.unclaimed(c.Prefix); err != nil {
		return Result{Err: err}
	}
	t.putPrefixes(n)
	t.touch(t.Access(n.Name))
	t.claimForAll(n)
	return Result{}
}

func (c GrowNetwork) checkSizes() error {
	return errors.Join(checkNodeSize(c.Node), checkNetworkSize(c.Network))
}

func (c GrowNetwork) growth(s *State) []growth {
	if !c.Prefix.IsValid() {
		return ClaimSubnet{Node: c.Node, Network: c.Network}.growth(s)
	}
	lacking := 0
	if n, exists := s.networks.get(c.Network); exists && n.Project.Name == "" {
		for _, m := range (&tx{State: s}).members() {
			if _, holds := s.SubnetIn(c.Network, m.ID); !holds {
				lacking++
			}
		}
	}
	return []growth{{subnetLimit, lacking}}
}
