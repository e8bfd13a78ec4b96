package record

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/project"
)

// ProjectOf returns the named project as this node's agent sees it. The project is treated as using the given networks,
// even if it has no address in them yet. This is needed, for example, for a container that is just starting.
func (f File) ProjectOf(name string, all []api.Placement, networks ...string) project.Project {
	own := f.Project(name)
	own.Local = true
	own = project.Local(name, append(slices.Clip(all), own))
	own.Networks = slices.Concat(own.Networks, networks)
	if slices.Contains(f.Unrelated, name) {
		return project.Of(own, all)
	}
	return project.Of(own, all).AcceptingJoin()
}

// Verdict decides whether a container belongs on this node. Unlike project.Project.ContainerVerdict, it also takes the
// saved stray containers into account.
func (f File) Verdict(c workload.Container, all []api.Placement) workload.Verdict {
	verdict := f.ProjectOf(c.Project, all, c.Networks...).ContainerVerdict(c)
	// Recreating a stray container gives it a new ID, which f.Strays does not list. Do not adopt the new container: it
	// mounts the same local volume, which lacks the service's real data.
	replacesStray := verdict == workload.Adopted && len(c.WritableMounts) > 0 && f.hasStrayOf(c.Project, c.Service)
	if replacesStray || f.IsStray(c.ID) {
		return workload.Stray
	}
	return verdict
}

// Joins detects that another machine has run --join for one of this node's projects.
//
// A local project is a candidate if its Joined flag is unset, but another machine has set the flag for the same project
// name. The first result has a change for each candidate that really is shared with another machine. The second names
// those whose name matches only by coincidence.
//
// The placements function is called only if there is a candidate.
func (f File) Joins(published []project.Published, placements func() []api.Placement) (joined []api.PlacementChange, unrelated []string) {
	for _, own := range f.Projects {
		namesakeIsJoined := slices.ContainsFunc(published, func(p project.Published) bool { return p.Joined && p.Project == own.Project })
		if own.Joined || !namesakeIsJoined {
			continue
		}
		if p := f.ProjectOf(own.Project, placements()); len(p.Members()) > 1 {
			joined = append(joined, p.Acceptance())
		} else {
			unrelated = append(unrelated, own.Project)
		}
	}
	return joined, unrelated
}

// MarkJoins applies the changes in the first list, and replaces f.Unrelated with the second list. Both lists come from
// Joins.
func (f *File) MarkJoins(joined []api.PlacementChange, unrelated []string) {
	for _, change := range joined {
		if i := slices.IndexFunc(f.Projects, func(p api.Placement) bool { return p.Project == change.Project }); i >= 0 {
			f.Projects[i] = project.Changed(f.Projects[i], change)
		}
	}
	f.Unrelated = unrelated
}

// Forget deletes all entries of the named project.
func (f *File) Forget(name string) {
	f.Projects = slices.DeleteFunc(f.Projects, func(p api.Placement) bool { return p.Project == name })
	f.Adopted = slices.DeleteFunc(f.Adopted, func(s Service) bool { return s.Project == name })
	f.Strays = slices.DeleteFunc(f.Strays, func(s Stray) bool { return s.Project == name })
	f.Unrelated = slices.DeleteFunc(f.Unrelated, func(other string) bool { return other == name })
}
