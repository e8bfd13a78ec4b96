package compose

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/workload"
)

// dataMount is a volume or a host directory that a service mounts.
type dataMount struct {
	source    string // the engine's name of the volume, or an absolute path; "" for an anonymous volume
	title     string // for messages, such as "volume data"
	writable  bool
	networked bool // the volume is on a file server, so all machines see the same files
}

// systemDirectories are host directories whose bind mounts do not count as project data.
var systemDirectories = []string{"/dev", "/proc", "/run", "/sys", "/var/run"}

func isWithin(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

// dataMounts returns the volumes and host directories that a service mounts. It calls stat on each bind mount's source,
// to omit single files and sockets.
func (p *Plan) dataMounts(service string) (mounts []dataMount) {
	if !p.Has(service) {
		return nil
	}
	for _, m := range p.services[service].Config.Volumes {
		switch m.Type {
		case "volume":
			volume := p.volumes[m.Source]
			networked := slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3", "ceph"}, volume.DriverOpts["type"])
			mounts = append(mounts, dataMount{source: cmp.Or(volume.Name, m.Source), title: "volume " + m.Source, writable: !m.ReadOnly, networked: networked})
		case "bind":
			path := filepath.Clean(strings.ToValidUTF8(strings.ReplaceAll(m.Source, "$$", "$"), "?"))
			info, err := os.Stat(path)
			isDirectory := err != nil || info.IsDir() // The engine creates a missing directory.
			isSystem := slices.ContainsFunc(systemDirectories, func(dir string) bool { return isWithin(path, dir) })
			if isDirectory && !isSystem {
				mounts = append(mounts, dataMount{source: path, title: "directory " + path, writable: !m.ReadOnly})
			}
		}
	}
	return mounts
}

// hasVolume reports whether a service can write to a volume, or to a directory of the host.
func (p *Plan) hasVolume(service string) bool {
	return slices.ContainsFunc(p.dataMounts(service), func(m dataMount) bool { return m.writable })
}

// storageOf returns the named volumes and host directories that a service can write to, as keys for
// api.ProjectSource.Storage.
func (p *Plan) storageOf(service string) (sources []string) {
	for _, m := range p.dataMounts(service) {
		if m.writable && m.source != "" {
			sources = append(sources, workload.StorageName(m.source))
		}
	}
	return sources
}

func (s *Share) recordedStorage() map[string]string {
	if s.own.Source == nil {
		return nil
	}
	return s.own.Source.Storage
}

// formerName returns the name that a service had before a rename, or "". It assumes a rename if the service mounts the
// volume or directory of a recorded service that was deleted from the compose file. If several services match, it
// prefers a service of another machine, because that service's data is not here.
func (s *Share) formerName(service string) (name string) {
	for _, source := range s.whole.storageOf(service) {
		switch former := s.recordedStorage()[source]; {
		case s.whole.Has(former):
		case s.OnlyElsewhere(former):
			return former
		case s.has(former) && s.isDeleted(former):
			name = former
		}
	}
	return name
}

// storage returns the updated map from each volume or host directory to a service that mounts it. If several services
// qualify, a service of this machine is preferred, and then a service of another machine. A renamed service therefore
// stays under its old name until some machine records the new name.
func (s *Share) storage() map[string]string {
	rank := func(service string) int {
		switch {
		case s.has(service):
			return 2
		case s.machinesOf(service) != "":
			return 1
		}
		return 0
	}
	storage := map[string]string{}
	maps.Copy(storage, s.recordedStorage())
	maps.DeleteFunc(storage, func(_, service string) bool {
		isForgotten := s.isDeleted(service) && rank(service) == 0
		return s.whole.Has(service) || isForgotten
	})
	for _, service := range s.whole.Services(nil, false) {
		for _, source := range s.whole.storageOf(service) {
			if rank(service) >= rank(storage[source]) {
				storage[source] = service
			}
		}
	}
	return storage
}
