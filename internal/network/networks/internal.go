package networks

import (
	"slices"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/ipam"
)

// The containers of a connected network leave through Docker's interface, and Docker cannot change whether a network is
// internal. So a Stellar network must not become internal while a machine has connected it: that machine would suspend the
// connection, and its containers would keep their way out.

// openConnection is a node's connection of a Docker network to a Stellar network that is not internal.
type openConnection struct {
	node       ipam.Node
	dockerName string
	inUse      bool // containers of the node have addresses in the network
}

// openConnections returns the connections that the nodes have published for a network, unless the network is internal.
func openConnections(s *ipam.State, network string) (all []openConnection) {
	if s.Access(network).Internal {
		return nil
	}
	for p := range s.Placements() {
		if p.Project != markerPrefix+network {
			continue
		}
		listed, found := markedDockerNetwork(ipam.SplitNames(p.Uses))
		subnet, holdsSubnet := s.SubnetIn(network, p.Node)
		if found && !listed.Managed && holdsSubnet {
			node, _ := s.Node(p.Node)
			all = append(all, openConnection{node: node, dockerName: listed.Name, inUse: s.Usage(subnet.SubnetKey).Used > 0})
		}
	}
	return all
}

func (c openConnection) refusal(network string) *api.Error {
	return api.Errorf(api.CodeConflict, "network %s cannot become internal, because node %s has connected Docker's network %s, whose containers would keep their way out",
		network, c.node.Name, c.dockerName)
}

// refuseInternal returns an error if `network set` must not make a network internal. The agents replace an unused Docker
// network of `network create --docker` by themselves.
func refuseInternal(s *ipam.State, network string) error {
	for _, c := range openConnections(s, network) {
		if s.InDocker(network) && !c.inUse {
			continue
		}
		disconnect := hint.Run("stellar docker disconnect " + shellescape.Quote(c.dockerName)).On("node " + c.node.Name)
		return c.refusal(network).WithHint("type " + disconnect.Quoted() +
			"; then repeat this command if the network still exists, create Docker's network again as an internal network, and connect it")
	}
	return nil
}

// refuseInternalProject returns an error if a compose file must not make its networks internal. The project's own machine
// compares the file with Docker's networks itself, and so does another machine at its next `up`.
func refuseInternalProject(s *ipam.State, c ipam.UpProject) error {
	runsElsewhere := func(open openConnection) bool { return open.inUse && open.node.ID != c.Node }
	for _, n := range c.Networks {
		all := openConnections(s, n.Name)
		if i := slices.IndexFunc(all, runsElsewhere); i >= 0 && n.Internal {
			return all[i].refusal(n.Name).WithHint(hintDown)
		}
	}
	return nil
}
