package admin

import (
	"context"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

// Nodes implements server.Backend. This node is always among them, also when its replica
// does not know it, yet or any more.
func (a Backend) Nodes(ctx context.Context) ([]api.Node, error) {
	n, err := a.Ready()
	if err != nil {
		return nil, err
	}
	stats := n.Store.Stats()
	presence := n.Presence(ctx)
	var out []api.Node
	n.Store.View(func(s *ipam.State) { out = DescribeNodes(s, n.Identity().ID, stats.Leader, presence) })
	fenced := n.CutOff() != nil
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
func (n *Parts) describeSelf(fenced bool) api.Node {
	m := n.Registration()
	d := api.Node{Name: m.Name, ID: string(m.Node), Address: m.Address, Version: m.Version.String(), Self: true, Status: api.NodeJoining, Role: "-"}
	if fenced {
		d.Status = api.NodeFenced
	}
	if sub := n.Assigned(); sub.Prefix.IsValid() {
		d.Subnet, d.Epoch = sub.Prefix, sub.Epoch.String()
	}
	if n.Holder != nil {
		d.Endpoints = n.Holder.Counts().Attached
	}
	return d
}

// DescribeNodes tells about all members, and of those that were removed about them on
// whom something still depends.
func DescribeNodes(s *ipam.State, self, leader ipam.NodeID, p membership.Presence) (out []api.Node) {
	held := subnetsByNode(s)
	for m := range s.Nodes() {
		d := describeNode(s, m, held[m.ID], m.ID == self, m.ID == leader)
		if m.Removed && !d.Subnet.IsValid() {
			continue // a tombstone that nothing depends on
		}
		if p.Following.Is(m) {
			d.Role = api.RoleFollower
		}
		if status := p.Status(m); status != api.NodeReady && !m.Removed {
			d.Status = status
		}
		describeMonitor(&d, p.Peers)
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
	if m.Role == ipam.RoleRouter || m.Removed {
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
		d.Endpoints = countAttached(s, sub)
		if f, _ := s.Facts(m.ID); !f.NoIPv6 && !m.Removed {
			d.IPv6Subnet = ula.From(s.IPv6()).Subnet(sub.Prefix)
		}
	}
	for other := range s.SubnetsOf(m.ID) {
		if other.Network != ipam.DefaultNetwork {
			d.Endpoints += countAttached(s, other)
		}
	}
	return d
}

func countAttached(s *ipam.State, sub ipam.Subnet) (n int) {
	for l := range s.Leases(sub.SubnetKey) {
		if l.State == ipam.Attached {
			n++
		}
	}
	return n
}

// DrainNode implements server.NodeAdmin.
func (a Backend) DrainNode(ctx context.Context, id string, drain bool) (out api.Node, err error) {
	n, err := a.Ready()
	if err != nil {
		return out, err
	}
	if err := n.Propose(ctx, ipam.DrainNode{Node: ipam.NodeID(id), Drain: drain}); err != nil {
		return out, err
	}
	leader := n.Store.Stats().Leader
	n.Store.View(func(s *ipam.State) {
		if m, ok := s.Node(ipam.NodeID(id)); ok {
			out = describeNode(s, m, subnetsByNode(s)[m.ID], m.ID == n.Identity().ID, m.ID == leader)
		}
	})
	return out, nil
}

// describeMonitor adds the monitor's measurements to d.
func describeMonitor(d *api.Node, peers monitor.Snapshot) {
	peer, ok := peers[ipam.NodeID(d.ID)]
	if !ok {
		return
	}
	millis := func(d time.Duration) float64 { return float64(max(d.Microseconds(), 1)) / 1000 }
	d.Path, d.Machine = peer.Path, string(peer.State)
	if peer.RelayDown {
		d.Machine = string(monitor.Unknown)
	}
	if peer.RTT > 0 {
		d.RoundTripMs = millis(peer.RTT)
	}
	if peer.Silence >= 0 {
		d.LastAnswerMs = millis(peer.Silence)
	}
}
