package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/ipam/ipampb"
)

// GrowNetwork adds an operator's Prefix to a network, and gives a subnet to each member that lacks
// one, unless the network is a project's. The same prefix again changes nothing. It is refused with
// ErrPrefixInUse and ErrReclaiming, as CreateNetwork is.
//
// Without a Prefix it is Node's ClaimSubnet in an entry of growthLevel, so that a full network
// grows although the cluster has not used that level before.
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

func (c GrowNetwork) pb() (*ipampb.Command, error) {
	return &ipampb.Command{Kind: &ipampb.Command_GrowNetwork{GrowNetwork: &ipampb.GrowNetwork{
		Node: string(c.Node), Network: c.Network, Prefix: prefixToPB(c.Prefix),
	}}}, nil
}

func growNetworkFromPB(m *ipampb.GrowNetwork) Command {
	return GrowNetwork{Node: NodeID(m.GetNode()), Network: m.GetNetwork(), Prefix: prefixFromPB(m.GetPrefix())}
}
