package networks

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/project/record"
)

// A marker is a placement without services, by which a node publishes that it has a Docker network in a Stellar network.
// Unlike a new replicated field, a placement needs no upgrade of the other members. Markers serve three purposes:
//   - The other nodes learn which networks must refuse guests; see guests.go.
//   - The other nodes learn which networks must not become internal; see internal.go.
//   - A machine that takes the node's place inherits the placements, and connects the node's Docker networks that they list.

const (
	// markerPrefix and a network's name form the project name of the marker. Compose allows no leading underscore, and
	// a network's name has no underscore, so the name is neither a real project's nor a standalone project's.
	markerPrefix = "_docker_"
	// connectionPrefix and the escaped name of a connected Docker network form an entry in the marker's list Uses. A
	// project's name has no colon, so the entry names no project.
	connectionPrefix = "connected:"
	// managedPrefix is like connectionPrefix, for a managed Docker network.
	managedPrefix = "managed:"
)

// undeclaredEntry returns the entry in a marker's list Uses that stands for hasUndeclaredDockerNetwork.
func undeclaredEntry(network string) string { return "_" + network }

// wantedMarkers returns the sorted list Uses of each marker that this node must publish, by the marker's project name.
func (m *Manager) wantedMarkers(p Plan) map[string][]string {
	var list map[string]dockernet.Listed
	if m.cfg.Docker != nil {
		list = m.cfg.Docker.ListedIn(m.cfg.Allocator.Cluster)
	}
	wanted := map[string][]string{}
	for _, n := range p.Networks {
		var uses []string
		if m.hasUndeclaredDockerNetwork(n) {
			uses = append(uses, undeclaredEntry(n.Name))
		}
		switch listed, exists := list[n.Name]; {
		case exists && !listed.Managed:
			uses = append(uses, connectionPrefix+url.QueryEscape(listed.Name))
		case exists && n.isManagedOnRequest():
			uses = append(uses, managedPrefix+url.QueryEscape(listed.Name))
		}
		if len(uses) > 0 {
			wanted[markerPrefix+n.Name] = uses
		}
	}
	return wanted
}

// isManagedOnRequest reports whether this node can have a managed Docker network for n that only a command creates. The
// agent creates that of a network with --docker by itself.
func (n Network) isManagedOnRequest() bool { return !n.Docker && n.Subnet.Prefix.IsValid() }

// markedDockerNetworks maps each Stellar network to the Docker network that a marker in the record lists.
func markedDockerNetworks(own record.File) map[string]dockernet.Listed {
	list := map[string]dockernet.Listed{}
	for _, p := range own.Projects {
		network, isMarker := strings.CutPrefix(p.Project, markerPrefix)
		if listed, found := markedDockerNetwork(p.Uses); isMarker && found {
			list[network] = listed
		}
	}
	return list
}

// markedDockerNetwork returns the Docker network that a marker's list Uses names.
func markedDockerNetwork(uses []string) (listed dockernet.Listed, found bool) {
	for _, entry := range uses {
		escaped, isManaged := strings.CutPrefix(entry, managedPrefix)
		escaped, isConnected := strings.CutPrefix(escaped, connectionPrefix)
		namesNetwork := isManaged || isConnected
		if name, err := url.QueryUnescape(escaped); namesNetwork && err == nil {
			return dockernet.Listed{Name: name, Managed: isManaged}, true
		}
	}
	return dockernet.Listed{}, false
}

// restoreConnections connects the Docker networks that the markers in this node's record list, and that this machine lacks.
func (m *Manager) restoreConnections(own record.File, p Plan) error {
	if m.cfg.Docker == nil {
		return nil
	}
	list := markedDockerNetworks(own)
	maps.DeleteFunc(list, func(network string, l dockernet.Listed) bool {
		return l.Managed && !p.network(network).isManagedOnRequest()
	})
	for _, managed := range m.cfg.DockerBridges() {
		delete(list, managed)
	}
	return m.cfg.Docker.RestoreConnections(m.cfg.Allocator.Cluster, list)
}

// recordMarkers updates the markers in this node's record of projects, which the caller then publishes. It changes no
// marker until the connections that the markers list are restored.
func (m *Manager) recordMarkers(p Plan) {
	own := m.Projects()
	if err := m.restoreConnections(own, p); err != nil {
		m.cfg.Logger.Warn("cannot restore the connections of Docker's networks, will retry", "err", err)
		return
	}
	wanted := m.wantedMarkers(p)
	for _, marker := range own.Projects {
		if strings.HasPrefix(marker.Project, markerPrefix) && wanted[marker.Project] == nil {
			m.changeMarker(marker.Project, nil)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if !slices.Equal(own.Project(name).Uses, wanted[name]) {
			m.changeMarker(name, wanted[name])
		}
	}
}

// changeMarker replaces a marker's list Uses. It deletes the marker if uses is empty.
func (m *Manager) changeMarker(name string, uses []string) {
	changes := []api.PlacementChange{{Project: name, Forget: true}}
	if len(uses) > 0 {
		changes = append(changes, api.PlacementChange{Project: name, Uses: uses})
	}
	if err := m.projects.Change(changes...); err != nil {
		m.cfg.Logger.Warn("cannot tell the other nodes which networks Docker uses, will retry", "err", err)
	}
}
