package dockerstate

import (
	"cmp"
	"path/filepath"

	"stellar.io/stellar/internal/base/workload"
)

// IsStateless reports whether a container is known to have no mount that keeps data; see workload.KeepsData. It reads
// the container's config.v2.json, which also lists the volumes that the image declares. The result is false if that
// file is unreadable.
func IsStateless(dataRoot, id string) bool {
	var c struct {
		MountPoints map[string]struct {
			Type, Name, Source, Destination string
			RW                              bool
		}
	}
	if err := readJSON(filepath.Join(dataRoot, "containers", id, configFile), &c); err != nil {
		return false
	}
	for _, m := range c.MountPoints {
		mount := workload.Mount{Source: cmp.Or(m.Name, m.Source), Target: m.Destination, ReadOnly: !m.RW}
		if m.Type != "tmpfs" && workload.KeepsData(mount) {
			return false
		}
	}
	return true
}
