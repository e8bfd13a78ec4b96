package networks

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/project/record"
)

// A marker is a placement without services, by which a node publishes that it has a Docker network in a Stellar network.
// Unlike a new replicated field, a placement needs no upgrade of the other members. Markers serve two purposes:
//   - The other nodes learn which networks must refuse guests; see guests.go.
//   - A machine that takes the node's place inherits the placements, and restores the node's connections from them.

const (
	// markerPrefix and a network's name form the project name of the marker. Compose allows no leading underscore, and
	// a network's name has no underscore, so the name is neither a real project's nor a standalone project's.
	markerPrefix = "_docker_"
	// connectionPrefix and the escaped name of a connected Docker network form an entry in the marker's list Uses. A
	// project's name has no colon, so the entry names no project.
	connectionPrefix = "connected:"
)

// undeclaredEntry returns the entry in a marker's list Uses that stands for hasUndeclaredDockerNetwork.
func undeclaredEntry(network string) string { return "_" + network }

// wantedMarkers returns the sorted list Uses of each marker that this node must publish, by the marker's project name.
func (m *Manager) wantedMarkers(p Plan) map[string][]string {
	var dockerNames map[string]string
	if m.cfg.Docker != nil {
		dockerNames = m.cfg.Docker.ConnectionsIn(m.cfg.Allocator.Cluster)
	}
	wanted := map[string][]string{}
	for _, n := range p.Networks {
		var uses []string
		if m.hasUndeclaredDockerNetwork(n) {
			uses = append(uses, undeclaredEntry(n.Name))
		}
		if name, isConnected := dockerNames[n.Name]; isConnected {
			uses = append(uses, connectionPrefix+url.QueryEscape(name))
		}
		if len(uses) > 0 {
			wanted[markerPrefix+n.Name] = uses
		}
	}
	return wanted
}

// markedConnections maps each Stellar network to the Docker network that a marker in the record lists as connected.
func markedConnections(own record.File) map[string]string {
	dockerNames := map[string]string{}
	for _, p := range own.Projects {
		network, isMarker := strings.CutPrefix(p.Project, markerPrefix)
		for _, entry := range p.Uses {
			escaped, isConnection := strings.CutPrefix(entry, connectionPrefix)
			if name, err := url.QueryUnescape(escaped); isMarker && isConnection && err == nil {
				dockerNames[network] = name
			}
		}
	}
	return dockerNames
}

// restoreConnections adds the connections that the markers in this node's record list, and that this machine lacks.
func (m *Manager) restoreConnections(own record.File) error {
	if m.cfg.Docker == nil {
		return nil
	}
	dockerNames := markedConnections(own)
	for _, managed := range m.cfg.DockerBridges() {
		delete(dockerNames, managed)
	}
	return m.cfg.Docker.RestoreConnections(m.cfg.Allocator.Cluster, dockerNames)
}

// recordMarkers updates the markers in this node's record of projects, which the caller then publishes. It changes no
// marker until the connections that the markers list are restored.
func (m *Manager) recordMarkers(p Plan) {
	own := m.Projects()
	if err := m.restoreConnections(own); err != nil {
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
