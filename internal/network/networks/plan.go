// Package networks applies the cluster's networks to this node. For each network, it allocates addresses from the node's
// subnet and configures isolation in the kernel. It always applies the complete configuration, so a node that was offline
// catches up in one step.
//
// The package runs in the agent. Start with manager.go.
package networks

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// Plan is the cluster's network configuration from the point of view of one node.
type Plan struct {
	Generation uint64       `json:"generation"`
	Index      uint64       `json:"index"`    // the Raft index that the plan was built from
	Networks   []Network    `json:"networks"` // all networks, sorted by name
	Grants     []ipam.Grant `json:"grants"`
	IPv6       netip.Prefix `json:"ipv6,omitzero"` // zero if IPv6 is off
	// Placements lists the compose services of all nodes. It is saved so that `stellar compose up` works after a reboot without a leader.
	Placements []project.Published `json:"placements,omitempty"`
}

// Network describes a cluster network together with this node's subnet in it.
type Network struct {
	ipam.Network
	Access    ipam.Access    `json:"access"`
	Subnet    ipam.Subnet    `json:"subnet"`              // zero if this node has no subnet
	AllowFrom ipam.AllowFrom `json:"allowFrom,omitempty"` // empty allows any source
	Created   ipam.Revision  `json:"created,omitzero"`
	Reclaimed bool           `json:"reclaimed,omitempty"` // see ipam.State.Reclaimed
	Unclaimed bool           `json:"unclaimed,omitempty"` // This node holds Subnet, but the restored state does not record that.
	Docker    bool           `json:"docker,omitempty"`    // see ipam.State.InDocker
	Overlap   HostRange      `json:"overlap,omitzero"`    // if set, the network is unavailable on this node

	// UsedByDocker is true if some node has a Docker network in this network, although neither Project nor Docker is set.
	UsedByDocker bool `json:"usedByDocker,omitempty"`
}

// Mode returns how this node attaches the network's containers. Only the default network can
// use the bridge.
func (n Network) Mode() ipam.Mode {
	if n.First() {
		return n.Subnet.Mode
	}
	return ipam.ModeRouted
}

// Gateway returns the next hop of the network's containers on this node.
func (n Network) Gateway() netip.Addr {
	if n.Mode() == ipam.ModeRouted {
		return netsetup.RoutedGateway
	}
	return n.Subnet.Gateway()
}

// joinedFor reports whether the network belongs to the given project and this node has a subnet in it.
func (n Network) joinedFor(project string) bool {
	return project != "" && n.Project.Name == project && n.Subnet.Prefix.IsValid()
}

// admits reports whether containers in the given containerd namespace may use the network.
//
// Docker has its own namespace, but compose projects are normally registered under nerdctl's namespace, "default". For
// a project's network, permission for "default" therefore extends to Docker, so that both engines can share the
// network.
func (n Network) admits(namespace string) bool {
	ofDocker := dockerstate.PlainNamespace(namespace) == dockerstate.Namespace
	isDefaultProject := n.Project.Name != "" && n.Access.Admits(defaultNamespace)
	admitsDocker := n.Access.Admits(dockerstate.Namespace) || isDefaultProject
	return n.Access.Admits(namespace) || ofDocker && admitsDocker
}

// lacksSubnet reports whether this node should have a subnet in the network and has none.
func (n Network) lacksSubnet() bool { return n.Project.Name == "" && !n.Subnet.Prefix.IsValid() }

// filter returns the endpoints in this node's subnet of the network.
func (n Network) filter(endpoints []netsetup.Endpoint) (out []netsetup.Endpoint) {
	for _, e := range endpoints {
		if n.Subnet.Prefix.Contains(e.Addr) {
			out = append(out, e)
		}
	}
	return out
}

// PlanOf builds a node's plan from the replicated state. It has no side effects.
func PlanOf(s *ipam.State, node ipam.NodeID) Plan {
	c, _ := s.Cluster()
	p := Plan{Generation: c.Generation, Index: s.Index(), Grants: slices.Collect(s.Grants()), IPv6: s.IPv6()}
	marked := markedNetworks(s)
	for _, n := range c.Networks {
		sub, _ := s.SubnetIn(n.Name, node)
		n.NextSubnet = 0 // Ignore the allocation cursor, so that it does not make plans differ.
		p.Networks = append(p.Networks, Network{
			Network: n, Access: s.Access(n.Name), Subnet: sub, AllowFrom: s.AllowFrom(n.Name), Created: s.Created(n), Reclaimed: s.Reclaimed(n.Name),
			Docker: s.InDocker(n.Name), UsedByDocker: marked[n.Name],
		})
	}
	for placement := range s.Placements() {
		node, _ := s.Node(placement.Node)
		p.Placements = append(p.Placements, project.Published{Placement: placement, NodeName: node.Name})
	}
	return p
}

// same reports whether two plans are equal, ignoring their Raft indexes.
func (p Plan) same(o Plan) bool {
	sameNetworks := p.IPv6 == o.IPv6 && slices.Equal(p.Networks, o.Networks) && slices.Equal(p.Grants, o.Grants)
	return p.Generation == o.Generation && sameNetworks && slices.Equal(p.Placements, o.Placements)
}

// without returns a copy of the plan that omits the failed networks. Grants for those networks remain, but have no effect.
func (p Plan) without(failed map[string]error) Plan {
	p.Networks = slices.DeleteFunc(slices.Clone(p.Networks), func(n Network) bool { return failed[n.Name] != nil })
	return p
}

// network returns the network with the given name, or the zero value.
func (p Plan) network(name string) Network {
	if i, found := slices.BinarySearchFunc(p.Networks, name, func(n Network, name string) int { return cmp.Compare(n.Name, name) }); found {
		return p.Networks[i]
	}
	return Network{}
}

// named returns all networks but the default network.
func (p Plan) named() []Network {
	return slices.DeleteFunc(slices.Clone(p.Networks), func(n Network) bool { return n.First() })
}

// specs converts the plan to netsetup's types. It returns one spec for each prefix of each named network, and all grants.
func (p Plan) specs() (specs []netsetup.NetworkSpec, grants []netsetup.Grant) {
	for _, n := range p.named() {
		for i, prefix := range n.Prefixes() {
			spec := netsetup.NetworkSpec{Name: n.Name, Prefix: prefix, Internal: n.Access.Internal, NoDocker: !n.admits(dockerstate.Namespace), NoGuests: n.closedToGuests()}
			if i > 0 {
				spec.PartOf = n.Prefix
			}
			if prefix.Overlaps(n.Subnet.Prefix) {
				spec.Subnet = n.Subnet.Prefix
			}
			specs = append(specs, spec)
		}
	}
	prefixes := make(map[string]netip.Prefix, len(p.Networks))
	for _, n := range p.Networks {
		prefixes[n.Name] = n.Prefix
	}
	for _, g := range p.Grants {
		grants = append(grants, netsetup.Grant{From: prefixes[g.From], To: prefixes[g.To], Protocol: g.Protocol, Port: g.Port})
	}
	return specs, grants
}

// Wall reports whether network isolation allows a TCP connection between two addresses, and why.
//
// A tcpPort of 0 asks whether at least one port is reachable. Any grant (an exception to the isolation) from the source
// network to the destination network is then enough. The result includes that grant's protocol and port.
func (p Plan) Wall(from, to netip.Addr, tcpPort uint16) (netsetup.Verdict, error) {
	specs, grants := p.specs()
	var first netsetup.NetworkSpec
	for _, n := range p.Networks {
		if n.First() {
			first = netsetup.NetworkSpec{Name: n.Name, Prefix: n.Prefix}
		}
	}
	if tcpPort != 0 {
		return netsetup.Judge(first, specs, grants, from, to, ipam.ProtocolTCP, tcpPort)
	}
	v, err := netsetup.Judge(first, specs, grants, from, to, 0, 0)
	if err != nil || v.Reason != netsetup.NotGranted {
		return v, err
	}
	for _, g := range p.Grants {
		if g.From == v.From && g.To == v.To {
			v.Reason, v.Grant = netsetup.Granted, netsetup.Grant{Protocol: g.Protocol, Port: g.Port}
		}
	}
	return v, nil
}

// fingerprints maps each network's name to a summary of its configuration. When the summary changes, the network's
// local containers need an update. The summary covers the network's access settings and addresses. If a grant links two
// networks, each summary also covers the other network's prefixes.
func (p Plan) fingerprints() map[string]string {
	out := make(map[string]string, len(p.Networks))
	for _, n := range p.Networks {
		out[n.Name] = fmt.Sprintf("%d %v %v %t %q", n.ID, n.Prefixes(), n.Subnet.Prefix, n.Access.Internal, n.Access.Namespaces)
	}
	for _, g := range p.Grants {
		if out[g.From] != "" && out[g.To] != "" {
			out[g.From] += fmt.Sprint(" to ", p.network(g.To).Prefixes())
			out[g.To] += fmt.Sprint(" from ", p.network(g.From).Prefixes())
		}
	}
	return out
}

// sameForAgent reports whether two plans give containers the same networks, routes and placements.
func (p Plan) sameForAgent(o Plan) bool {
	sameNetworks := slices.EqualFunc(p.Networks, o.Networks, func(a, b Network) bool {
		sameAccess := a.Access.Namespaces == b.Access.Namespaces && a.Access.Internal == b.Access.Internal
		return a.Network == b.Network && sameAccess && a.Subnet.Prefix == b.Subnet.Prefix
	})
	return sameNetworks && slices.Equal(p.Grants, o.Grants) && slices.Equal(p.Placements, o.Placements)
}
