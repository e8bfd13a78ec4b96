package networks

import (
	"cmp"
	"fmt"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// standaloneProject returns a made-up project name for a Docker network that was created outside compose. Connecting
// such a network creates a Stellar network, which needs a project as its owner. The name cannot collide with a real
// project, because compose allows no leading underscore; see project.IsPlaceholder.
func standaloneProject(network string) string { return project.PlaceholderFor(network) }

// connectRequest holds the input of planConnect.
type connectRequest struct {
	candidates []dockernet.Candidate
	containers []dockernet.Container // see dockernet.Keeper.AffectedContainers
	join       bool
	node       string // this node's name
	networks   Plan
	placements []api.Placement
}

// connectPlan lists the cluster changes that are required to connect Docker networks.
type connectPlan struct {
	projects   []api.ProjectSpec
	placements []api.PlacementChange
	notices    []string
}

// planConnect decides which Stellar networks this node creates or joins, and which compose services it records. It is pure.
func planConnect(r connectRequest) (out connectPlan, err error) {
	for _, c := range r.candidates {
		if err := out.planNetwork(r, c); err != nil {
			return connectPlan{}, err
		}
	}
	for _, name := range r.affectedProjects() {
		if err := out.planProject(r, name); err != nil {
			return connectPlan{}, err
		}
	}
	return out, nil
}

// ownerOf returns the project that owns the Stellar network of c, or will own it. The result is "" for an operator's
// network.
func (r connectRequest) ownerOf(c dockernet.Candidate) string {
	if n := r.networks.network(c.Network); n.Name != "" {
		return n.Project.Name
	}
	return cmp.Or(c.Project, standaloneProject(c.Network))
}

// planNetwork plans to create or join the Stellar network of c.
func (p *connectPlan) planNetwork(r connectRequest, c dockernet.Candidate) error {
	n, owner := r.networks.network(c.Network), r.ownerOf(c)
	if owner == "" {
		return nil // Every node has a subnet in an operator's network.
	}
	// Treat a manually created network as external, unless its name follows compose's pattern PROJECT_NETWORK.
	belongsToCompose := c.Project != "" || strings.HasPrefix(c.Name, owner+"_")
	isGuestAlready := n.joinedFor(owner) && owner != c.Project
	command := project.Command{Connect: true, Join: r.join, OwnNetworks: belongsToCompose && !isGuestAlready}
	shared := project.ForCommand(project.Local(owner, r.placements), r.placements, command)
	if node := shared.NeedsJoin(); node != "" {
		hint := r.keepApartHint(owner) + "; " + joinHint
		if owner != c.Project || c.Create {
			hint = "to share the network between the machines: " + api.HintRepeat("--join")
		}
		if project.IsPlaceholder(owner) {
			return api.Errorf(api.CodeConflict, "network %s is already in use on %s", c.Name, node).WithHint(hint)
		}
		return api.Errorf(api.CodeConflict, "network %s belongs to the project %s, which is also on %s", c.Name, owner, node).WithHint(hint)
	}
	definition := api.ProjectNetwork{Name: c.Network, Internal: c.Internal}
	if n.Name != "" {
		definition = api.ProjectNetwork(n.Definition(n.Access))
	}
	// Use nerdctl's namespace, as `stellar compose up` does. This lets both Docker and nerdctl machines join.
	p.projects = append(p.projects, api.ProjectSpec{
		Name: owner, Namespace: defaultNamespace, Join: shared.MayShareNetworks(),
		Networks: []api.ProjectNetwork{definition},
	})
	if standalone := standaloneProject(c.Network); owner != standalone && owner != c.Project {
		// This node does not run the project that owns the network, so record that it uses the network as an external
		// network. Otherwise the project would seem to run here, and the next `up` on the project's real node would need
		// --join.
		p.placements = append(p.placements, api.PlacementChange{Project: standalone, Uses: []string{owner}})
	}
	return nil
}

// refuseUnusable returns an error if the Stellar network n cannot give addresses to this node's Docker containers. Pass
// the zero Network if the network does not exist yet.
func refuseUnusable(n Network) error {
	inspect := "stellar network inspect " + n.Name
	switch {
	case n.Name == "":
	case !n.admits(dockerstate.Namespace):
		namespaces := append(strings.Fields(n.Access.Namespaces), dockerstate.Namespace)
		return api.Errorf(api.CodeDenied, "the Stellar network %s is closed to Docker's containerd namespace", n.Name).
			WithHint("on a control node, type `stellar network set " + n.Name + " --allow-namespace " + strings.Join(namespaces, ",") + "`")
	case n.Project.Fixed && !n.Subnet.Prefix.IsValid():
		return api.Errorf(api.CodeConflict, "the Stellar network %s has a fixed subnet, which belongs to another machine", n.Name).WithHint(inspect)
	case n.lacksSubnet():
		return api.Errorf(api.CodeExhausted, "this machine has no subnet in the Stellar network %s", n.Name).WithHint(inspect)
	}
	return nil
}

// reservedPerSubnet counts a subnet's first address, its gateway and its last address.
const reservedPerSubnet = 3

// refuseCrowded returns an error if the Docker network c has too many containers to be connected to the Stellar network
// n. Each container needs an address in this node's subnet. The argument owners lists the containers that already have
// one.
//
// If n does not exist yet, the check optimistically assumes that the node will get a /24, the default size for Docker.
func refuseCrowded(c dockernet.Candidate, n Network, owners []ipam.Owner) error {
	bits := cmp.Or(n.SubnetBits, dockerSubnetBits)
	room := 1<<(32-bits) - reservedPerSubnet
	for _, o := range owners {
		if c.Members[o.ID] == "" {
			room--
		}
	}
	if len(c.Members) <= room {
		return nil
	}
	refusal := api.Errorf(api.CodeExhausted, "network %s has %d running containers, and this machine's subnet in the Stellar network has room for %d", c.Name, len(c.Members), room)
	for 1<<(32-bits)-reservedPerSubnet < len(c.Members)+len(owners) {
		bits--
	}
	switch {
	case n.Name == "":
		return refusal.WithHint(fmt.Sprintf("on a control node, first type `stellar network create %s --subnet-prefix %d --allow-from none --internal=%t`", c.Network, bits, c.Internal))
	case n.Project.Name != "" || n.First(): // The subnets of these networks cannot be resized.
		return refusal.WithHint("move some of the containers to another Docker network")
	}
	return refusal.WithHint(fmt.Sprintf("on a control node, first type `stellar network set %s --subnet-prefix %d`", c.Network, bits))
}
