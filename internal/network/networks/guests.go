package networks

import (
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// A guest is a container on a Docker bridge that does not belong to the destination's network. Docker isolates its
// networks from each other, so a Stellar network that carries a Docker network must refuse guests.
//
// Only the guest's own node can do that, because Docker masquerades the guest as that node. So every node must know
// which networks carry a Docker network. For a project's network and for --docker, the network's settings say so. For
// any other network, the node with the Docker network publishes a marker; see marker.go.

// closedToGuests reports whether n refuses guests although its --allow-from admits their private addresses. To admit
// guests, the operator names their prefix in place of "private".
func (n Network) closedToGuests() bool { return n.carriesDocker() && listsPrivate(n.AllowFrom) }

// carriesDocker reports whether the network has, or is meant to have, a connected or managed Docker network on any node.
func (n Network) carriesDocker() bool { return n.Project.Name != "" || n.Docker || n.UsedByDocker }

func listsPrivate(a ipam.AllowFrom) bool {
	return slices.Contains(strings.Split(string(a), ","), string(ipam.AllowPrivate))
}

// markedNetworks returns the names of the networks for which some node has published an undeclaredEntry.
func markedNetworks(s *ipam.State) map[string]bool {
	marked := map[string]bool{}
	for p := range s.Placements() {
		name, isMarker := strings.CutPrefix(p.Project, markerPrefix)
		if isMarker && slices.Contains(ipam.SplitNames(p.Uses), undeclaredEntry(name)) {
			marked[name] = true
		}
	}
	return marked
}

// hasUndeclaredDockerNetwork reports whether this node has a Docker network in n that the other nodes cannot infer from
// n's settings.
func (m *Manager) hasUndeclaredDockerNetwork(n Network) bool {
	createdForDocker := n.Project.Name != "" || n.Docker
	if m.cfg.Docker == nil || n.Name == "" || createdForDocker {
		return false
	}
	return m.cfg.Docker.Connects(n.Name) || m.sharesWithDocker(n)
}

// withOwnDockerNetworks returns p with UsedByDocker set for this node's Docker networks. So this node refuses its guests
// even while no leader accepts the marker.
func (m *Manager) withOwnDockerNetworks(p Plan) Plan {
	p.Networks = slices.Clone(p.Networks)
	for i, n := range p.Networks {
		p.Networks[i].UsedByDocker = n.UsedByDocker || m.hasUndeclaredDockerNetwork(n)
	}
	return p
}

// DockerUseChanged schedules an update of the rules and markers that depend on this node's Docker networks. It never blocks.
func (m *Manager) DockerUseChanged() {
	m.Changed()
	chans.Notify(m.unpublished)
}
