package membership

import (
	"context"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// Nodes implements server.Backend. This node is always among them, also when its replica
// does not know it, yet or any more.
func (a Admin) Nodes(ctx context.Context) ([]api.Node, error) {
	n, err := a.Ready()
	if err != nil {
		return nil, err
	}
	stats := n.Store.Stats()
	presence := n.presence(ctx)
	var out []api.Node
	n.Store.View(func(s *ipam.State) { out = DescribeNodes(s, n.id.ID, stats.Leader, presence) })
	fenced := n.cutOff() != nil
	own := slices.IndexFunc(out, func(d api.Node) bool { return d.Self })
	switch {
	case own < 0:
		out = append(out, n.describeSelf(fenced))
	case fenced:
		out[own].Status = api.NodeFenced
	}
	return out, nil
}

// describeSelf is what this node knows of itself without the state.
func (n *Member) describeSelf(fenced bool) api.Node {
	m := n.member()
	d := api.Node{Name: m.Name, ID: string(m.Node), Address: m.Address, Version: m.Version.String(), Self: true, Status: api.NodeJoining, Role: "-"}
	if fenced {
		d.Status = api.NodeFenced
	}
	if n.assigned.Subnet.Prefix.IsValid() {
		d.Subnet, d.Epoch = n.assigned.Subnet.Prefix, n.assigned.Subnet.Epoch.String()
	}
	if n.Holder != nil {
		d.Endpoints = n.Holder.Counts().Attached
	}
	return d
}

// DescribeNodes tells about all members, and of those that were removed about them on
// whom something still depends.
func DescribeNodes(s *ipam.State, self, leader ipam.NodeID, p Presence) (out []api.Node) {
	held := subnetsByNode(s)
	for m := range s.Nodes() {
		d := describeNode(s, m, held[m.ID], m.ID == self, m.ID == leader)
		if m.Removed && !d.Subnet.IsValid() {
			continue // a tombstone that nothing depends on
		}
		if p.Following.is(m) {
			d.Role = api.RoleFollower
		}
		if status := p.status(m); status != api.NodeReady && !m.Removed {
			d.Status = status
		}
		if d.Status == api.NodeUnknown && d.Self {
			d.Status = api.NodeLost // no server answers it
		}
		p.describePeer(&d)
		out = append(out, d)
	}
	return out
}

// subnetsByNode returns what each node holds in the cluster's own network, or held until it
// was removed.
func subnetsByNode(s *ipam.State) map[ipam.NodeID]ipam.Subnet {
	held := map[ipam.NodeID]ipam.Subnet{}
	for sub := range s.Subnets() {
		if sub.State != ipam.SubnetFree && sub.Network == ipam.DefaultNetwork {
			held[sub.Node] = sub
		}
	}
	return held
}

// describeNode tells about a node and its subnet, the zero one if it has none.
func describeNode(s *ipam.State, m ipam.Node, sub ipam.Subnet, self, leader bool) api.Node {
	d := api.Node{Name: m.Name, ID: string(m.ID), Address: m.Address, Version: m.Version.String(), Self: self, Status: api.NodeReady, Role: m.Role.String(), Mode: m.Mode.String(), Link: s.LinkOf(m)}
	if leader {
		d.Role = "leader"
	}
	if m.Role == ipam.RoleRouter {
		d.Mode = "" // it attaches nothing
	}
	switch {
	case m.Removed:
		d.Status, d.Role = api.NodeRemoved, "-" // its subnet is in quarantine
	case m.Draining:
		d.Status = api.NodeDraining
	}
	if sub.Prefix.IsValid() {
		d.Subnet, d.Epoch = sub.Prefix, sub.Epoch.String()
		for l := range s.Leases(sub.SubnetKey) {
			if l.State == ipam.Attached {
				d.Endpoints++
			}
		}
	}
	return d
}
