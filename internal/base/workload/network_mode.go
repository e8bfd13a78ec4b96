package workload

import "strings"

// NetworkMode is compose's network_mode, or the --network of Docker and nerdctl. A value that no method recognizes is the
// name of a network.
type NetworkMode string

// The modes that Docker has built in.
const (
	ModeHost   NetworkMode = "host"   // The container uses the host's network namespace.
	ModeBridge NetworkMode = "bridge" // The container is on Docker's default bridge.
	ModeNone   NetworkMode = "none"   // The engine gives the container no interface.
)

// SidecarOf returns the mode of a container that shares the network namespace of the given container.
func SidecarOf(container string) NetworkMode { return NetworkMode("container:" + container) }

// IsBuiltIn reports whether the mode names one of Docker's built-in networks, which cannot join a cluster.
func (m NetworkMode) IsBuiltIn() bool { return m == ModeHost || m == ModeNone || m.IsDefaultBridge() }

// IsDefaultBridge reports whether the container was created on Docker's default bridge. Docker may record a missing
// --network as "default".
func (m NetworkMode) IsDefaultBridge() bool { return m == ModeBridge || m == "default" }

// Container returns the name or ID in the mode container:NAME, and "" for any other mode.
func (m NetworkMode) Container() string { return m.argumentOf("container:") }

// Service returns the name in the mode service:NAME, and "" for any other mode. Only compose files have that mode: the
// engine records the service's container instead.
func (m NetworkMode) Service() string { return m.argumentOf("service:") }

// Joins reports whether the mode shares the network namespace of the container with the given ID and name.
func (m NetworkMode) Joins(id, name string) bool {
	owner := m.Container()
	return owner != "" && (owner == id || owner == name)
}

func (m NetworkMode) argumentOf(prefix string) string {
	if argument, found := strings.CutPrefix(string(m), prefix); found {
		return argument
	}
	return ""
}
