package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Project marks a network as belonging to a compose project. Only nodes that run the project have a subnet in such a
// network, and the network is deleted when the last node leaves. Project is zero for a network that an operator
// created.
type Project struct {
	Name    string       `json:"name"`
	Fixed   bool         `json:"fixed,omitempty"`  // the compose file sets the subnet, so the network exists on one node only
	Gateway netip.Addr   `json:"gateway,omitzero"` // an address that is never given to a container; requires Fixed
	IPRange netip.Prefix `json:"ipRange,omitzero"` // the range for dynamic addresses; requires Fixed
}

// ProjectNetwork is a network as its project defines it.
type ProjectNetwork struct {
	Name     string
	Internal bool
	Subnet   netip.Prefix // if zero, the cluster picks the addresses
	Gateway  netip.Addr   // see Project.Gateway
	IPRange  netip.Prefix // see Project.IPRange
}

// Definition converts a stored project network back to its ProjectNetwork form.
func (n Network) Definition(a Access) ProjectNetwork {
	d := ProjectNetwork{Name: n.Name, Internal: a.Internal, Gateway: n.Project.Gateway, IPRange: n.Project.IPRange}
	if n.Project.Fixed {
		d.Subnet = n.Prefix
	}
	return d
}

// network converts the definition to a Network without an ID. The prefix is set only if the definition has a fixed subnet.
func (d ProjectNetwork) network(project string) Network {
	return Network{
		Name: d.Name, Prefix: d.Subnet, SubnetBits: d.Subnet.Bits(),
		Project: Project{Name: project, Fixed: d.Subnet.IsValid(), Gateway: d.Gateway, IPRange: d.IPRange},
	}
}

// isPlaceholder reports whether Stellar has made up the project's name, which messages must not show. The rule is the
// same as in internal/project, which this package cannot import.
func isPlaceholder(project string) bool { return strings.HasPrefix(project, "_") }

// describe names the owner of a network in a message, as in "belongs to project shop".
func (p Project) describe() string {
	if isPlaceholder(p.Name) {
		return "a connected Docker network"
	}
	return "project " + p.Name
}

func checkProjectName(name string) error {
	if name == "" || len(name) > maxText || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_-") != "" {
		return fmt.Errorf("%w: project name %.64q: use at most %d lower-case letters, digits, dashes and underscores", ErrInvalid, name, maxText)
	}
	return nil
}

// validate checks the project settings of network n, including its subnet if the subnet is fixed.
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

// projectNetworksOf returns the project networks in which a node has a subnet.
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

// removeAbandoned deletes project networks that have no held or quarantined subnet. A project that spans several nodes
// keeps all its networks and their grants as long as it is up on any of those nodes. Nothing is deleted during the
// reclaim phase, because some nodes may not have reported their subnets yet.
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
