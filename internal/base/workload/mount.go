package workload

import (
	"path"
	"slices"
	"strings"
)

// Mount is a volume or a bind mount of a container.
type Mount struct {
	Source   string // a path on the host, or the name of a volume; "" for an anonymous volume
	Target   string // the path in the container
	ReadOnly bool
}

// engineTargets are the paths at which Docker and nerdctl mount their own files.
var engineTargets = []string{"/etc/resolv.conf", "/etc/hosts", "/etc/hostname", "/dev/shm", "/dev/mqueue"}

// systemPaths belong to the host's operating system. Compose files often mount them without `:ro`.
var systemPaths = []string{
	"/dev", "/proc", "/run", "/sys", "/var/run", "/lib/modules", "/usr/lib/modules", "/usr/share/zoneinfo",
	"/etc/localtime", "/etc/timezone", "/etc/machine-id", "/etc/passwd", "/etc/group",
}

// removableDisks is the directory in which udisks mounts disks.
const removableDisks = "/run/media"

// KeepsData reports whether a service can keep its data in the mount. Writable volumes, directories and files count.
// Sockets and the host's system paths do not.
//
// KeepsData looks only at the paths. The agent cannot inspect files in home directories, and must get the same result
// as `stellar compose`.
func KeepsData(m Mount) bool {
	source := path.Clean(m.Source)
	switch {
	case m.ReadOnly, slices.Contains(engineTargets, path.Clean(m.Target)):
		return false
	case !path.IsAbs(source), IsVolume(source), IsWithin(source, removableDisks):
		return true
	}
	isSocket := path.Ext(source) == ".sock" || path.Ext(source) == ".socket"
	isSystem := slices.ContainsFunc(systemPaths, func(system string) bool { return IsWithin(source, system) })
	return !isSocket && !isSystem
}

// IsWithin reports whether the clean path inner equals outer, or is below it. Nothing counts as below "/".
func IsWithin(inner, outer string) bool { return strings.HasPrefix(inner+"/", outer+"/") }
