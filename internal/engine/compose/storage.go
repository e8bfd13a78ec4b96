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

// formerName returns the name that a service had before it was renamed in the compose file, or "". This machine records
// which service mounts each volume or host directory. If one of the service's mounts is recorded under a name that is
// no longer in the compose file, that name counts as the former name. If several names qualify, a name that is assigned
// only to other machines wins, because the data is then not on this machine.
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

// storage returns the new value for api.ProjectSource.Storage, which maps each volume or host directory to one service
// that mounts it. A service assigned to this machine takes priority, then a service assigned to another machine, and
// last an unassigned service. After a service is renamed, the map therefore keeps the old name as long as the old name
// is assigned to a machine and the new name is not.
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
