package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/ipam/ipampb"
)

// GrowNetwork adds Prefix to a network, and then assigns a subnet to every member that lacks one. That assignment is
// skipped for the network of a compose project. The command is idempotent. Like CreateNetwork, it can fail with
// ErrPrefixInUse or ErrReclaiming.
//
// If Prefix is zero, the command claims a subnet for Node, like ClaimSubnet. The difference is that its log entry is
// marked with growthLevel. A full network can therefore grow even if the cluster has not used that level before.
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
