package networks

import (
	"cmp"
	"slices"

	"stellar.io/stellar/ipam"
)

// keepHeld handles networks and subnets that are missing from the replicated state after a backup was restored. It
// copies them from the earlier plan into p, so that containers keep working until the node has reclaimed its subnets.
//
// A copied network has no grants. It replaces any older network with the same name or addresses.
func (p Plan) keepHeld(s *ipam.State, was Plan, node ipam.NodeID) Plan {
	generation, reclaim := s.Generation()
	if self, _ := s.Node(node); !reclaim || self.Removed {
		return p
	}
	for i, n := range p.Networks { // The backup may lack a marker, which its node has yet to publish again.
		p.Networks[i].UsedByDocker = n.UsedByDocker || was.network(n.Name).UsedByDocker
	}
	for _, n := range was.named() {
		if n.Subnet.Node != node || was.Generation >= generation && !n.Unclaimed {
			continue
		}
		n.Unclaimed = true
		i := slices.IndexFunc(p.Networks, func(o Network) bool { return o.Same(n.Network) })
		switch lost := s.Lost(n.Network, n.Created); {
		case lost && i >= 0: // The state lacks only some prefixes, so keep its access settings and grants.
			n.Access, n.AllowFrom, n.Reclaimed = p.Networks[i].Access, p.Networks[i].AllowFrom, p.Networks[i].Reclaimed
			fallthrough
		case lost:
			p = p.withNetwork(n)
		case i >= 0:
			restored := &p.Networks[i]
			mayReplaceSubnet := !restored.Subnet.Prefix.IsValid() || n.Project.Name != ""
			if mayReplaceSubnet && restored.Contains(n.Subnet.Prefix.Addr()) && s.Claimable(n.Subnet.Fence()) {
				restored.Subnet, restored.Unclaimed = n.Subnet, true
			}
		}
	}
	return p
}

// withNetwork adds n to the plan, and returns the result. It first removes each network that shares a name, an ID or
// addresses with n.
func (p Plan) withNetwork(n Network) Plan {
	gone := map[string]bool{}
	p.Networks = slices.DeleteFunc(p.Networks, func(o Network) bool {
		conflicts := o.Conflicts(n.Network)
		gone[o.Name] = conflicts && !o.Same(n.Network)
		return conflicts
	})
	p.Grants = slices.DeleteFunc(p.Grants, func(g ipam.Grant) bool { return gone[g.From] || gone[g.To] })
	p.Networks = append(p.Networks, n)
	slices.SortFunc(p.Networks, func(a, b Network) int { return cmp.Compare(a.Name, b.Name) })
	return p
}

// Unclaimed returns the networks in which this node holds a subnet that is missing from the restored state.
func (m *Manager) Unclaimed() (out []ipam.HeldNetwork) {
	for _, n := range m.latest().Networks {
		if n.Unclaimed {
			out = append(out, n.Held(n.Access, n.Created, n.Subnet.Fence()))
		}
	}
	return out
}
