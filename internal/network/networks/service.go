package networks

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/compose/projectfile"
)

// maxStrays is the maximum number of stray containers that a node remembers. A stray container runs here with its own
// data although its compose service belongs to another machine. A container that drops off the list is still classified
// as stray as long as its service belongs to another machine.
const maxStrays = 256

// PlaceService decides whether a compose container belongs on this node, before the container gets its DNS names.
//
// Each machine records which compose services it runs. If the container has started and no machine has recorded its
// service, PlaceService adds the service to this node's record of the project. If the service belongs to another
// machine and the container has its own data, PlaceService saves and returns the verdict Stray. PlaceService is
// idempotent, and needs no leader.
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

// classify decides whether a compose container belongs on this machine, and has no side effects. If the container
// mounts a volume or path that belongs to another machine's service, the container counts as a copy of that service,
// even under a different service name. Without this rule, renaming a database service in the compose file would start
// an empty database on this machine.
func classify(c workload.Container, own api.Placement, peers []api.Placement) workload.Verdict {
	// An earlier Stellar release or Portainer may have deployed the project here first, without recording it. This
	// machine may then hold the real data. So if there is no local record and only one peer has recorded the project,
	// ignore that peer's record.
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

// addStray records that a container must get no DNS names, because its service keeps its data on another machine. If
// the file cannot be written, the record still takes effect in memory.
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
