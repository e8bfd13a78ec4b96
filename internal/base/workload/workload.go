// Package workload describes the container of a compose service. The agent inspects the container to build this
// description. Package project then decides whether the container belongs on this node. The CLI applies the same rules
// to compose files. Start reading in workload.go.
package workload

import "path"

// Container is a container of a compose service on this node.
type Container struct {
	ID               string
	Project, Service string
	Started          bool     // The container is running, or has run before.
	Networks         []string // the Stellar networks that the container requests
	WritableMounts   []string // the host paths of the container's mounts that keep data; see KeepsData
}

// Verdict says whether a container belongs on this machine. Each machine keeps a list of the services assigned to it,
// and these lists determine the verdict.
type Verdict int

// These verdicts say whether a container belongs on this machine. The rules for choosing one are in the project
// package.
const (
	Placed  Verdict = iota // The service is assigned to this machine.
	Adopted                // The service is not assigned to any machine, so this machine may claim it.
	Replica                // The service is assigned only to other machines, and the container stores no data.
	Stray                  // The service is assigned only to other machines, and the container stores its own data.
)

// StorageName turns the host path of a mount into a name. For a Docker or nerdctl volume, the result is the volume
// name. For any other mount, the result is the cleaned path.
func StorageName(source string) string {
	if IsVolume(source) {
		return path.Base(path.Dir(source))
	}
	return path.Clean(source)
}

// IsVolume reports whether a mount's source is a volume of Docker or nerdctl.
func IsVolume(source string) bool { return path.Base(source) == "_data" }
