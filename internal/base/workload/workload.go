// Package workload describes the container of a compose service. The agent, which reads containers, passes this
// description to the node's record of compose projects, which decides whether the container belongs on this node.
package workload

import "path"

// Container is a container of a compose service on this node.
type Container struct {
	ID               string
	Project, Service string
	Started          bool     // It has, or had, a task.
	Networks         []string // the Stellar networks that it asks for
	WritableMounts   []string // paths on the host
}

// Verdict says how a container relates to the machines for which its service is recorded.
type Verdict int

// The verdicts. Package projectfile has the table that chooses among them.
const (
	Placed  Verdict = iota // The service is recorded for this machine.
	Adopted                // The service is recorded for no machine, so this machine may record it.
	Replica                // The service is recorded only for other machines, and the container keeps no data.
	Stray                  // The service is recorded only for other machines, and the container has its own data.
)

// StorageName returns the volume's name if a mount's source is a volume of Docker or nerdctl, and else the source.
func StorageName(source string) string {
	if IsVolume(source) {
		return path.Base(path.Dir(source))
	}
	return path.Clean(source)
}

// IsVolume reports whether a mount's source is a volume of Docker or nerdctl.
func IsVolume(source string) bool { return path.Base(source) == "_data" }
