package projects

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/project/record"
)

// maxStrays limits how many stray containers a node remembers. A stray is a container that started on the wrong
// machine, away from its service's data. A forgotten stray is detected again if its service still belongs to another
// machine.
const maxStrays = 256

// PlaceService decides whether a compose container belongs on this node. It runs before the container gets DNS names.
//
// Each compose service belongs to the nodes that have claimed it:
//   - If the service is unclaimed, this node claims it once the container has started.
//   - If the service belongs elsewhere, a container that keeps data is rejected. That verdict, Stray, is saved.
//
// PlaceService is idempotent, and needs no Raft leader.
func (k *Keeper) PlaceService(view View, c workload.Container) workload.Verdict {
	file := k.store.read(view)
	own := file.Project(c.Project)
	if file.IsStray(c.ID) {
		return workload.Stray
	}
	var all []api.Placement // Reading the placements takes a pass over all leases, and most containers do not need them.
	hasNamesake := slices.ContainsFunc(view.Published, func(p project.Published) bool { return p.Project == c.Project && p.Node != k.cfg.Node })
	if hasNamesake && !slices.Contains(own.Services, c.Service) {
		all = k.Placements()
	}
	verdict := file.Verdict(c, all)
	hasUnrecordedVolume := len(c.WritableMounts) > 0 && !slices.Contains(own.Volumes, c.Service)
	var err error
	switch {
	case verdict == workload.Stray:
		k.cfg.Logger.Warn("container gets no names, because its service keeps its data on another node; see `stellar check`", "project", c.Project, "service", c.Service, "container", c.ID)
		err = k.store.addStray(view, c)
	case verdict == workload.Placed && hasUnrecordedVolume:
		err = k.store.addVolume(view, c)
		k.cfg.Changed()
	case verdict == workload.Adopted && c.Started && own.Recorded && !k.isFrozen(c.Project):
		// Add the service only to an existing project record. Only a user's command may create that record.
		if err = k.store.adopt(view, c); err == nil {
			k.cfg.Logger.Info("service recorded for this node", "project", c.Project, "service", c.Service)
			k.cfg.Changed()
		}
	}
	if err != nil {
		k.cfg.Logger.Warn("cannot record a compose service", "project", c.Project, "service", c.Service, "err", err)
	}
	return verdict
}

// adopt records that the container's compose service runs on this node.
func (r *store) adopt(view View, c workload.Container) error {
	change := api.PlacementChange{Project: c.Project, Add: []string{c.Service}}
	if len(c.WritableMounts) > 0 {
		change.Volumes = change.Add
	}
	return r.update(view, func(f *record.File) error {
		if service := (record.Service{Project: c.Project, Name: c.Service}); !slices.Contains(f.Adopted, service) {
			f.Adopted = append(f.Adopted, service)
		}
		return r.apply(f, view, change)
	})
}

// addVolume records that a service keeps data. This is needed for volumes that only the image declares, because
// `stellar compose` does not detect them, and for mounts that the user adds with plain `docker compose`.
func (r *store) addVolume(view View, c workload.Container) error {
	return r.update(view, func(f *record.File) error {
		if !slices.Contains(f.Project(c.Project).Services, c.Service) { // The user has just removed the service.
			return nil
		}
		return r.apply(f, view, api.PlacementChange{Project: c.Project, Volumes: []string{c.Service}})
	})
}

// addStray records that container c started on the wrong machine and must get no DNS names. If the file cannot be
// written, the record still takes effect in memory.
func (r *store) addStray(view View, c workload.Container) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.current(view)
	if slices.Contains(f.Project(c.Project).Services, c.Service) {
		// The user has just assigned the service to this node, so the container now belongs here.
		return nil
	}
	newest := f.Strays[max(0, len(f.Strays)+1-maxStrays):]
	f.Strays = append(slices.Clone(newest), record.Stray{Service: record.Service{Project: c.Project, Name: c.Service}, Container: c.ID})
	r.file = &f
	return f.Write(r.dir)
}
