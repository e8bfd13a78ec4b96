package networks

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/compose/projectfile"
)

// maxStrays is the maximum number of stray containers (see workload.Stray) that a node remembers. A container that
// drops off the list is still classified as stray as long as its service is recorded for another machine.
const maxStrays = 256

// PlaceService decides whether a compose container belongs on this node, before the container gets its DNS names. If
// the container has started and its service is recorded for no machine, PlaceService records the service for this node.
// A Stray verdict is saved too. PlaceService is idempotent, and needs no leader.
func (m *Manager) PlaceService(c workload.Container) workload.Verdict {
	plan := *m.plan.Load()
	file := m.projects.read(plan)
	own := file.Project(c.Project)
	if file.IsStray(c.ID) {
		return workload.Stray
	}
	var peers []api.Placement
	hasNamesake := slices.ContainsFunc(plan.Placements, func(p Placement) bool { return p.Project == c.Project && p.Node != m.cfg.Node })
	if hasNamesake && !slices.Contains(own.Services, c.Service) {
		peers = file.PeersOf(c.Project, m.Placements(), c.Networks...)
	}
	verdict := classify(c, own, peers)
	if verdict == workload.Adopted && len(c.WritableMounts) > 0 && file.HasStrayOf(c.Project, c.Service) {
		verdict = workload.Stray // A recreated stray copy has a new ID and the same empty volume.
	}
	hasUnrecordedVolume := slices.ContainsFunc(c.WritableMounts, workload.IsVolume) && !slices.Contains(own.Volumes, c.Service)
	var err error
	switch {
	case verdict == workload.Stray:
		m.cfg.Logger.Warn("container gets no names, because its service keeps its data on another node; see `stellar check`", "project", c.Project, "service", c.Service, "container", c.ID)
		err = m.projects.addStray(plan, c)
	case verdict == workload.Placed && hasUnrecordedVolume:
		err = m.projects.addVolume(plan, c)
		chans.Notify(m.unpublished)
	case verdict == workload.Adopted && c.Started && own.Recorded: // Only `stellar compose` creates a project's record.
		if err = m.projects.adopt(plan, c); err == nil {
			m.cfg.Logger.Info("service recorded for this node", "project", c.Project, "service", c.Service)
			chans.Notify(m.unpublished)
		}
	}
	if err != nil {
		m.cfg.Logger.Warn("cannot record a compose service", "project", c.Project, "service", c.Service, "err", err)
	}
	return verdict
}

// classify returns the verdict for a container, and has no side effects. A container that mounts the storage of a
// service on another machine is treated as a copy of that service, whatever its own service is called. Otherwise,
// renaming a database service in the compose file would start an empty database on this machine.
func classify(c workload.Container, own api.Placement, peers []api.Placement) workload.Verdict {
	// If this machine has no record of the project and at most one peer has the project, ignore that peer. This machine
	// may hold the real data, because an earlier release or Portainer may have deployed the project here first.
	if !own.Recorded && len(peers) < 2 {
		peers = nil
	}
	onlyElsewhere := func(service string) bool {
		return !slices.Contains(own.Services, service) && len(projectfile.NodesOf(peers, service)) > 0
	}
	isRemoteStorage := func(source string) bool {
		return onlyElsewhere(own.Source.Storage[workload.StorageName(source)])
	}
	mountsRemoteStorage := own.Source != nil && slices.ContainsFunc(c.WritableMounts, isRemoteStorage)
	return projectfile.Classify(projectfile.Start{
		RecordedHere:      slices.Contains(own.Services, c.Service),
		RecordedElsewhere: onlyElsewhere(c.Service) || mountsRemoteStorage,
		Writable:          len(c.WritableMounts) > 0,
	})
}

// Projects returns this node's record of compose projects. The caller must not modify it.
func (m *Manager) Projects() projectfile.File { return m.projects.read(*m.plan.Load()) }

// adopt records a container's service for this node.
func (r *projectRecord) adopt(plan Plan, c workload.Container) error {
	change := api.PlacementChange{Project: c.Project, Add: []string{c.Service}}
	if len(c.WritableMounts) > 0 {
		change.Volumes = change.Add
	}
	return r.update(plan, func(f *projectfile.File) error {
		if service := (projectfile.Service{Project: c.Project, Name: c.Service}); !slices.Contains(f.Adopted, service) {
			f.Adopted = append(f.Adopted, service)
		}
		return r.apply(f, plan, change)
	})
}

// addVolume records that a service uses a volume. `stellar compose` misses a volume that only the image declares.
func (r *projectRecord) addVolume(plan Plan, c workload.Container) error {
	return r.update(plan, func(f *projectfile.File) error {
		if !slices.Contains(f.Project(c.Project).Services, c.Service) { // The user has just removed the service.
			return nil
		}
		return r.apply(f, plan, api.PlacementChange{Project: c.Project, Volumes: []string{c.Service}})
	})
}

// addStray records a container as a stray copy of its service. If the file cannot be written, the record is still kept
// in memory, so the container still gets no DNS names.
func (r *projectRecord) addStray(plan Plan, c workload.Container) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.current(plan)
	if slices.Contains(f.Project(c.Project).Services, c.Service) { // The user has just accepted the copy.
		return nil
	}
	newest := f.Strays[max(0, len(f.Strays)+1-maxStrays):]
	f.Strays = append(slices.Clone(newest), projectfile.Stray{Service: projectfile.Service{Project: c.Project, Name: c.Service}, Container: c.ID})
	r.file = &f
	return f.Write(r.dir)
}
