package exits

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/ipam"
)

// Plan describes one node's part in the exits, according to the cluster's state.
type Plan struct {
	// Networks lists this node's networks that have an exit. A network without Subnets is blocked, and is listed because
	// one of this node's Docker networks belongs to it.
	Networks []Network `json:"networks,omitempty"`
	Gateway  Gateway   `json:"gateway,omitzero"`
	// Clients lists the transit addresses of the nodes whose exit node is this node.
	Clients []netip.Addr `json:"clients,omitempty"`

	Transit netip.Addr     `json:"transit,omitzero"`  // this node's transit address; set only if Gateway is set
	Cluster []netip.Prefix `json:"cluster,omitempty"` // the prefixes of all networks; set only if Networks is set
}

func (p Plan) empty() bool { return len(p.Networks)+len(p.Clients) == 0 }

// Role returns the part of the plan that shares its rules with the forwarded ports.
func (p Plan) Role() portforward.Exit {
	return portforward.Exit{PolicyRouted: len(p.Networks) > 0, Gateway: p.Gateway.Transit, Clients: p.Clients}
}

// planFor computes a node's plan. members maps the names of the node's Docker networks to their Stellar networks, and
// last is the node's previous plan.
func planFor(s *ipam.State, id ipam.NodeID, members map[string]string, last Plan) (p Plan) {
	if len(s.Exits())+len(last.Networks) == 0 {
		return Plan{}
	}
	self, _ := s.Node(id)
	p.Networks = Of(s, id)
	if name := GatewayOf(s, id); name != "" {
		p.Gateway, p.Transit = gatewayNamed(s, name), transitOf(s, id)
	}
	p.Networks = append(p.Networks, withoutSubnet(s, id, members, last)...)
	p.Networks = append(p.Networks, lostInRecovery(s, p.Networks, last)...)
	for node := range s.Nodes() {
		if transit := transitOf(s, node.ID); transit.IsValid() && self.Name != "" && GatewayOf(s, node.ID) == self.Name {
			p.Clients = append(p.Clients, transit)
		}
	}
	if len(p.Networks) > 0 {
		cluster, _ := s.Cluster()
		for _, n := range cluster.Networks {
			p.Cluster = append(p.Cluster, n.Prefixes()...)
		}
	}
	return p
}

// withoutSubnet returns the networks with an exit that may have containers on a node, although the state lists no
// subnet of that node in them. Such a network is blocked.
//
// A Docker network stays connected when its Stellar network is removed. And a node keeps using its subnets after its
// removal, or while it reclaims them after a recovery.
func withoutSubnet(s *ipam.State, id ipam.NodeID, members map[string]string, last Plan) (networks []Network) {
	self, _ := s.Node(id)
	generation, reclaiming := s.Generation()
	keepsSubnets := reclaiming || !transitOf(s, id).IsValid()
	for _, exit := range s.Exits() {
		if exit.Node == self.Name || len(heldSubnets(s, id, exit.Network)) > 0 {
			continue
		}
		n := Network{Name: exit.Network, Exit: exit.Node, Generation: generation}
		if i := slices.IndexFunc(last.Networks, func(old Network) bool { return old.Name == n.Name }); i >= 0 && keepsSubnets {
			n.Subnets = last.Networks[i].Subnets
		}
		reconnect := reconnectFix(s, n.Name, members)
		if len(n.Subnets) == 0 && reconnect == "" {
			continue
		}
		n.Problem = problem(n, "to use this machine's own address: `stellar network set "+n.Name+" --exit none`",
			"it has the exit %s, and this node holds no subnet in the network", n.Exit)
		if len(n.Subnets) == 0 {
			n.Problem.Mend, n.Problem.NeedsServer = reconnect, false
		}
		networks = append(networks, n)
	}
	return networks
}

// reconnectFix says how the node's Docker network gets a subnet in a Stellar network again, as after a reset. It returns
// "" if no Docker network belongs to that network.
func reconnectFix(s *ipam.State, network string, members map[string]string) string {
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if members[name] != network {
			continue
		}
		command := "stellar docker connect " + shellescape.Quote(name)
		if n, _ := s.Network(network); n.Project.Name != "" && strings.HasPrefix(name, n.Project.Name+"_") {
			command += " --join" // Other machines have the project.
		}
		return "connect the network again: `" + command + "`"
	}
	return ""
}

// lostInRecovery returns the networks of the last plan whose exits are newer than the backup from which the cluster was
// restored. They stay blocked while the nodes report what the backup lacks. An exit that the new generation has listed
// is not lost, so `--exit none` takes effect.
func lostInRecovery(s *ipam.State, listed []Network, last Plan) (networks []Network) {
	generation, reclaiming := s.Generation()
	for _, n := range last.Networks {
		isListed := slices.ContainsFunc(listed, func(other Network) bool { return other.Name == n.Name })
		if reclaiming && !isListed && n.Generation < generation {
			n.Problem = problem(n, "`stellar network set "+n.Name+" --exit NODE`", "the cluster was restored from a backup that lacks its exit %s", n.Exit)
			networks = append(networks, n)
		}
	}
	return networks
}

// spec returns the kernel configuration for the saved state. members is as for planFor.
func (s saved) spec(members map[string]string, tunnel string, h exitroute.Host) exitroute.Spec {
	if len(s.Networks) == 0 {
		return exitroute.Spec{}
	}
	spec := exitroute.Spec{Active: true, Tunnel: tunnel, MTU: s.MTU, Transit: s.Transit, Networks: map[string]exitroute.Treatment{}}
	sourcesOf := map[string]*exitroute.Sources{}
	for _, n := range s.Networks {
		sources, treatment := &spec.Routed, exitroute.Routed
		if n.blocked() || !s.Transit.IsValid() {
			sources, treatment = &spec.Blocked, exitroute.Blocked
		}
		sourcesOf[n.Name], spec.Networks[n.Name] = sources, treatment
		for _, subnet := range n.Subnets {
			sources.Prefixes = append(sources.Prefixes, subnet)
			for _, prefix := range s.IPv6 {
				sources.Prefixes = append(sources.Prefixes, ula.From(prefix).Subnet(subnet))
			}
		}
	}
	for _, bridge := range slices.Sorted(maps.Keys(s.Bridges)) {
		if sources := sourcesOf[members[s.Bridges[bridge]]]; sources != nil {
			sources.Bridges = append(sources.Bridges, bridge)
		} else {
			spec.DirectBridges = append(spec.DirectBridges, bridge)
		}
	}
	local := slices.Concat(exitroute.NonPublic(), s.Cluster, h.OnLink)
	// The exit node forwards nothing to its own addresses. It knows this node's address anyway.
	for _, public := range append([]netip.Addr{s.Gateway.Public}, s.ExitAddresses.Addrs...) {
		if public.IsValid() {
			local = append(local, netip.PrefixFrom(public, public.BitLen()))
		}
	}
	spec.Local = noderules.Outermost(local)
	return spec
}
