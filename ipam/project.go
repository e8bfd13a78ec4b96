package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Project says that a network belongs to a compose project. Only the nodes that take part in such
// a network hold a subnet of it, and it is removed with the last of them. The zero value is that
// of an operator's network.
type Project struct {
	Name    string       `json:"name"`
	Fixed   bool         `json:"fixed,omitempty"`  // the project named the prefix, which is one node's subnet
	Gateway netip.Addr   `json:"gateway,omitzero"` // if Fixed: no container gets this address
	IPRange netip.Prefix `json:"ipRange,omitzero"` // if Fixed: the holder picks addresses from it
}

// ProjectNetwork is a network as its project defines it.
type ProjectNetwork struct {
	Name     string
	Internal bool
	Subnet   netip.Prefix // zero: the cluster picks prefixes
	Gateway  netip.Addr   // as in Project
	IPRange  netip.Prefix // as in Project
}

// Definition returns a project's network as the project would define it.
func (n Network) Definition(a Access) ProjectNetwork {
	d := ProjectNetwork{Name: n.Name, Internal: a.Internal, Gateway: n.Project.Gateway, IPRange: n.Project.IPRange}
	if n.Project.Fixed {
		d.Subnet = n.Prefix
	}
	return d
}

// network returns the network without an ID; without a prefix, too, unless it is fixed.
func (d ProjectNetwork) network(project string) Network {
	return Network{
		Name: d.Name, Prefix: d.Subnet, SubnetBits: d.Subnet.Bits(),
		Project: Project{Name: project, Fixed: d.Subnet.IsValid(), Gateway: d.Gateway, IPRange: d.IPRange},
	}
}

func checkProjectName(name string) error {
	if name == "" || len(name) > maxText || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_-") != "" {
		return fmt.Errorf("%w: project name %.64q: use at most %d lower-case letters, digits, dashes and underscores", ErrInvalid, name, maxText)
	}
	return nil
}

// validate checks the project of n, and n's prefix if it is fixed.
func (p Project) validate(n Network) error {
	if err := checkProjectName(p.Name); err != nil {
		return err
	}
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("%w: network %s: %s", ErrInvalid, n.Name, fmt.Sprintf(format, args...))
	}
	switch subnet := n.Prefix; {
	case !p.Fixed && (p.Gateway.IsValid() || p.IPRange.IsValid()):
		return refuse("gateway and ip_range need a subnet")
	case !p.Fixed:
		return nil
	case !subnet.Addr().Is4():
		return refuse("subnet %s is not IPv4", subnet)
	case subnet.Bits() < minSubnetBits || subnet.Bits() > maxSubnetBits:
		return refuse("subnet %s is not between /%d and /%d", subnet, minSubnetBits, maxSubnetBits)
	case subnet != subnet.Masked():
		return refuse("subnet %s has host bits set, did you mean %s?", subnet, subnet.Masked())
	case n.SubnetBits != subnet.Bits() || n.Added != "":
		return refuse("a fixed subnet must be the whole network")
	case p.Gateway.IsValid() && !subnet.Contains(p.Gateway):
		return refuse("gateway %s is not in subnet %s", p.Gateway, subnet)
	case p.IPRange.IsValid() && (p.IPRange != p.IPRange.Masked() || !n.covers(p.IPRange)):
		return refuse("ip_range %s is not a block of subnet %s", p.IPRange, subnet)
	}
	return ValidatePlan(netip.PrefixFrom(n.Prefix.Addr(), min(n.SubnetBits, maxNetworkBits)).Masked(), n.SubnetBits)
}

func checkProjectSizes(node NodeID, project string, networks []string) error {
	if len(networks) > MaxProjectNetworks {
		return fmt.Errorf("%w: too many networks in a project: %d (maximum %d)", ErrInvalid, len(networks), MaxProjectNetworks)
	}
	for _, name := range networks {
		if err := checkNetworkSize(name); err != nil {
			return err
		}
	}
	return errors.Join(checkNodeSize(node), checkSize("project name", project, maxText))
}

// projectNetworksOf returns the networks of projects in which a node takes part.
func (s *State) projectNetworksOf(id NodeID) (out []Network) {
	for sub := range s.SubnetsOf(id) {
		if n, _ := s.networks.get(sub.Network); n.Project.Name != "" {
			out = append(out, n)
		}
	}
	return out
}

// otherHolders returns the names of the nodes besides self that hold a subnet of the networks.
func (t *tx) otherHolders(self NodeID, networks ...Network) string {
	var names []string
	for _, n := range networks {
		for _, sub := range t.subnetsIn(n) {
			if sub.State == Held && sub.Node != self {
				names = append(names, t.nameOf(sub.Node))
			}
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// removeAbandoned removes the networks of projects in which no subnet is held or quarantined. A project
// on several nodes keeps all its networks, and so their grants, while one of those nodes holds any.
// During a reclaim the state may not know all holders, so they stay until it ends.
func (t *tx) removeAbandoned() {
	if t.cluster.Reclaim {
		return
	}
	joined, up := map[string]bool{}, map[string]bool{}
	for _, p := range t.placements.all() {
		joined[p.Project] = joined[p.Project] || p.Joined
	}
	for _, p := range t.placements.all() {
		if joined[p.Project] && slices.ContainsFunc(t.projectNetworksOf(p.Node), func(n Network) bool { return n.Project.Name == p.Project }) {
			up[p.Project] = true
		}
	}
	for _, n := range t.others() {
		if n.Project.Name != "" && !up[n.Project.Name] && !slices.ContainsFunc(t.subnetsIn(n), func(sub Subnet) bool { return sub.State != SubnetFree }) {
			RemoveNetwork{Name: n.Name}.apply(t)
		}
	}
}
