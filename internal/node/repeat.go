package node

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/joining"
	"stellar.io/stellar/ipam"
)

// repeatInit answers `cluster init` on a member, and changes nothing. The command succeeds on a control node whose cluster
// is what s asks for. A worker cannot have created its cluster, so the command is a mistake there.
func (n *Node) repeatInit(ctx context.Context, s api.ClusterSpec) (api.Cluster, error) {
	c, err := n.awaitClusterInfo(ctx)
	if err != nil {
		return api.Cluster{}, err
	}
	var self ipam.Node
	n.current().View(func(state *ipam.State) { self, _ = state.Node(n.id.ID) })
	if self.Role == ipam.RoleNode {
		return api.Cluster{}, joining.ErrHasCluster
	}
	if err := s.CheckRepeat(c); err != nil {
		return api.Cluster{}, err
	}
	return c, nil
}

// awaitClusterInfo describes the cluster once the node holds its subnet.
func (n *Node) awaitClusterInfo(ctx context.Context) (api.Cluster, error) {
	if err := n.awaitParts(ctx); err != nil {
		return api.Cluster{}, err
	}
	p := n.current()
	c := api.Cluster{Cluster: p.ClusterID(), Node: n.id.Name, Network: p.Network.Prefix, Subnet: p.Subnet.Prefix}
	p.View(func(s *ipam.State) { c.AllowFrom, c.IPv6Prefix = s.AllowFrom(p.Network.Name), s.IPv6() })
	return c, nil
}

// hasReplaced reports whether `cluster join --replace name` has nothing left to replace: this node is a member, and no
// other member has the name.
func (n *Node) hasReplaced(name string) bool {
	if !n.HasCluster() {
		return false
	}
	if name == n.id.Name {
		return true
	}
	p := n.current()
	if p == nil {
		return false
	}
	var exists bool
	p.View(func(s *ipam.State) { _, exists = s.NodeByName(name) })
	return !exists
}
