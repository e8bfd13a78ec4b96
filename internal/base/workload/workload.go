// Package workload describes the container of a compose service. The agent builds this description when it inspects a
// container. Package networks, which records the nodes that each service is assigned to, uses the description to decide
// whether the container belongs on this node.
package workload

import "path"

// Container is a container of a compose service on this node.
type Container struct {
	ID               string
	Project, Service string
	Started          bool     // The container is running, or has run before.
	Networks         []string // the Stellar networks that the container requests
	WritableMounts   []string // the host paths of the container's writable mounts
}

// Verdict says whether a container belongs on this machine, given the machines on which its service is recorded to run.
type Verdict int

// The possible verdicts. projectfile.Classify chooses the verdict for a container.
const (
	Placed  Verdict = iota // The service is recorded for this machine.
	Adopted                // The service is recorded for no machine, so this machine may record it.
	Replica                // The service is recorded only for other machines, and the container keeps no data.
	Stray                  // The service is recorded only for other machines, and the container has its own data.
)

// StorageName returns the volume name if source, the host path of a mount, is a Docker or nerdctl volume. Otherwise it
// returns the cleaned path.
func StorageName(source string) string {
	if IsVolume(source) {
		return path.Base(path.Dir(source))
	}
	return path.Clean(source)
}

// IsVolume reports whether a mount's source is a volume of Docker or nerdctl.
func IsVolume(source string) bool { return path.Base(source) == "_data" }
