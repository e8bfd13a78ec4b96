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

// dataMount is a volume or a host path that a service mounts.
type dataMount struct {
	source    string // the engine's name of the volume, or an absolute path; "" for an anonymous volume
	title     string // for messages, such as "volume data"
	writable  bool
	networked bool // the volume is on a file server, so all machines see the same files
}

// dataMounts returns the mounts of a service that can hold data. It includes read-only mounts, because another service
// may write to their sources.
func (p *Plan) dataMounts(service string) (mounts []dataMount) {
	if !p.Has(service) {
		return nil
	}
	for _, m := range p.services[service].Config.Volumes {
		mount := dataMount{writable: !m.ReadOnly}
		switch m.Type {
		case "volume":
			volume := p.volumes[m.Source]
			mount.source, mount.title = cmp.Or(volume.Name, m.Source), "volume "+m.Source
			mount.networked = slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3", "ceph"}, volume.DriverOpts["type"])
		case "bind":
			mount.source = filepath.Clean(strings.ToValidUTF8(strings.ReplaceAll(m.Source, "$$", "$"), "?"))
			mount.title = "directory " + mount.source // The engine creates a missing source as a directory.
			if info, err := os.Stat(mount.source); err == nil && !info.IsDir() {
				mount.title = "file " + mount.source
			}
		default:
			continue
		}
		if workload.KeepsData(workload.Mount{Source: mount.source, Target: m.Target}) {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// sharedMounts returns the mounts through which two services share data that exists on only one machine, and that one of
// them may write to. If one directory contains the other, the result has the inner directory.
func (p *Plan) sharedMounts(first, second string) (shared []dataMount) {
	for _, a := range p.dataMounts(first) {
		for _, b := range p.dataMounts(second) {
			inner, outer := a, b
			if len(a.source) < len(b.source) {
				inner, outer = b, a
			}
			overlap := outer.source != "" && workload.IsWithin(inner.source, outer.source)
			written := a.writable || b.writable
			if overlap && written && !inner.networked {
				shared = append(shared, inner)
			}
		}
	}
	return shared
}

// hasVolume reports whether a service has a mount that keeps data.
func (p *Plan) hasVolume(service string) bool {
	return slices.ContainsFunc(p.dataMounts(service), func(m dataMount) bool { return m.writable })
}

// storageOf returns the named volumes and host paths that a service can write to. The results have the same format as
// the keys of api.ProjectSource.Storage.
func (p *Plan) storageOf(service string) (sources []string) {
	for _, m := range p.dataMounts(service) {
		if m.writable && m.source != "" {
			sources = append(sources, workload.StorageName(m.source))
		}
	}
	return sources
}

func (s *LocalServices) recordedStorage() map[string]string {
	if s.own.Source == nil {
		return nil
	}
	return s.own.Source.Storage
}

// formerName returns the old name of a renamed service, or "". It detects a rename through the service's mounts.
//
// For example, db mounts a volume that was recorded for pg. If pg is gone from the compose file, the result is "pg".
func (s *LocalServices) formerName(service string) (name string) {
	for _, source := range s.whole.storageOf(service) {
		switch former := s.recordedStorage()[source]; {
		case s.whole.Has(former):
		case s.OnlyElsewhere(former):
			// This mount belonged to a service on another machine, so its data is there. Return that name even if
			// another mount suggests a local one, so that the caller knows that the service would start here without
			// its data.
			return former
		case s.has(former) && s.isDeleted(former):
			name = former
		}
	}
	return name
}

// storage computes the new value of api.ProjectSource.Storage, which maps each volume or host path to one service that
// mounts it. If several services mount it, the order of preference is:
//  1. a service assigned to this machine;
//  2. a service assigned to another machine;
//  3. an unassigned service.
//
// Services that have left the compose file are ranked too, so that formerName can detect a rename. Suppose that the
// user renames pg to db. A machine's saved service list still contains pg, whereas db is unassigned at first. The
// volume therefore still maps to pg.
func (s *LocalServices) storage() map[string]string {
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
