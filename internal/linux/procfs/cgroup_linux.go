package procfs

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// CgroupPaths returns the path of a process's cgroup in each hierarchy, or nil if the process has exited.
func CgroupPaths(pid int) (paths []string) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	for line := range strings.Lines(string(text)) {
		if fields := strings.SplitN(strings.TrimSpace(line), ":", 3); len(fields) == 3 {
			paths = append(paths, fields[2])
		}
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
