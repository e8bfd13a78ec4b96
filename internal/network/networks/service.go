package networks

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/compose/projectfile"
)

// maxStrays limits how many stray containers a node remembers. A stray is a container that started on the wrong
// machine, away from its service's data. A forgotten stray is detected again if its service still belongs to another
// machine.
const maxStrays = 256

// PlaceService decides whether a compose container belongs on this node. It runs before the container gets DNS names.
//
// Each compose service belongs to the nodes that have claimed it:
//   - If the service is unclaimed, this node claims it once the container has started.
//   - If the service belongs elsewhere, a container with writable mounts is rejected. That verdict, Stray, is saved.
//
// PlaceService is idempotent, and needs no Raft leader.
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
		// An earlier container of this service was rejected because the service's data was on another machine. Reject a
		// recreated container too: it has a new ID, but mounts the same empty volume.
		verdict = workload.Stray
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
	case verdict == workload.Adopted && c.Started && own.Recorded:
		// Add the service only to an existing project record. Only `stellar compose` may create that record.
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

// classify decides whether a compose container belongs on this machine. It has no side effects.
//
// The container's service is recognized by its mounts as well as by its name. Suppose that "db" runs on another
// machine, and the user renames it to "postgres". Comparing names alone would allow a second, empty database here.
func classify(c workload.Container, own api.Placement, peers []api.Placement) workload.Verdict {
	// If this machine has no record of the project, require claims from at least two peers. The real data may be here,
	// because Portainer and older Stellar releases deploy projects without recording them.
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

// adopt records that the container's compose service runs on this node.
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

// addVolume records that a service uses a volume. This is needed for volumes that only the image declares, because
// `stellar compose` does not detect them.
func (r *projectRecord) addVolume(plan Plan, c workload.Container) error {
	return r.update(plan, func(f *projectfile.File) error {
		if !slices.Contains(f.Project(c.Project).Services, c.Service) { // The user has just removed the service.
			return nil
		}
		return r.apply(f, plan, api.PlacementChange{Project: c.Project, Volumes: []string{c.Service}})
	})
}

// addStray records that container c started on the wrong machine and must get no DNS names. If the file cannot be
// written, the record still takes effect in memory.
func (r *projectRecord) addStray(plan Plan, c workload.Container) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.current(plan)
	if slices.Contains(f.Project(c.Project).Services, c.Service) {
		// The user has just assigned the service to this node, so the container now belongs here.
		return nil
	}
	newest := f.Strays[max(0, len(f.Strays)+1-maxStrays):]
	f.Strays = append(slices.Clone(newest), projectfile.Stray{Service: projectfile.Service{Project: c.Project, Name: c.Service}, Container: c.ID})
	r.file = &f
	return f.Write(r.dir)
}
