// Package netmode explains the containers that run, but have no Stellar address of their own. A container's network mode
// decides whose address it uses, and which steps give it one. `check`, `trace` and `port add` all take their advice from
// this package, so that none of them suggests a step that the mode rules out.
//
// The package does no I/O. Start reading at netmode.go.
package netmode

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/docker/plainnet"
)

// Container is a container of any node.
type Container = api.ContainerNetworks

// View holds what the nodes have reported about their containers.
type View struct {
	Containers     plainnet.Containers
	External       []api.ExternalService
	DockerNetworks []api.DockerNetworkName
}

// ViewOf returns the View of a list that was requested for all projects.
func ViewOf(list api.ServiceList) View {
	return View{Containers: plainnet.Of(list), External: list.External, DockerNetworks: list.DockerNetworks}
}

// ModeOf returns a container's network mode.
func ModeOf(c Container) workload.NetworkMode { return workload.NetworkMode(c.NetworkMode) }

// IsSidecar reports whether a container was created in another container's network namespace.
func IsSidecar(c Container) bool { return ModeOf(c).Container() != "" }

// UsesHost reports whether a container was created in its host's network namespace.
func UsesHost(c Container) bool { return ModeOf(c) == workload.ModeHost }

// Main returns the container whose network namespace c uses. That is c itself unless c is a sidecar. Main returns false if
// the node has not reported that container.
func (v View) Main(c Container) (main Container, found bool) {
	for range len(v.Containers) + 1 { // A sidecar may join another sidecar, and a faulty report may have a cycle.
		if !IsSidecar(c) {
			return c, true
		}
		i := slices.IndexFunc(v.Containers, func(other Container) bool {
			return other.Node == c.Node && ModeOf(c).Joins(other.Container, other.Name)
		})
		if i < 0 {
			break
		}
		c = v.Containers[i]
	}
	return Container{}, false
}

// ExternalFor returns the external service that stands for a container in host mode. That service leads to the container's
// host, and has the name of the container or of its compose service.
func (v View) ExternalFor(c Container) (api.ExternalService, bool) {
	for _, s := range v.External {
		hasName := s.Name == serviceName(c.Name) || s.Name == serviceName(c.Service)
		if hasName && s.Node == c.Node && s.Target == api.ExternalHost {
			return s, true
		}
	}
	return api.ExternalService{}, false
}

// dockerName returns the name that a Stellar network has in a node's Docker, or "".
func (v View) dockerName(node, network string) string {
	for _, n := range v.DockerNetworks {
		if n.Node == node && n.Network == network {
			return n.Name
		}
	}
	return ""
}
