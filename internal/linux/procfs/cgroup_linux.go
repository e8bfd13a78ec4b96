package procfs

import (
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// CgroupPaths returns the path of a process's cgroup in each hierarchy, or nil if the process has exited.
func CgroupPaths(pid int) (paths []string) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return nil
	}
	cgroups, _ := proc.Cgroups() // The process may have exited since.
	for _, cgroup := range cgroups {
		paths = append(paths, cgroup.Path)
	}
	return paths
}

// IsCgroupOf reports whether one of the paths is the cgroup of a container. The engines end such a path with the
// container's ID, or with a systemd scope such as docker-ID.scope.
func IsCgroupOf(paths []string, containerID string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		return strings.HasSuffix(path, "/"+containerID) || strings.HasSuffix(path, "-"+containerID+".scope")
	})
}
