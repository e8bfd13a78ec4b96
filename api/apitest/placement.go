package apitest

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"stellar.io/stellar/api"
)

// Placements implements server.Placements. It returns what ChangePlacement has recorded.
func (b *Backend) Placements(context.Context) (list []api.Placement, err error) {
	unlock, err := b.begin("Placements")
	defer unlock()
	if err != nil {
		return nil, err
	}
	for _, project := range slices.Sorted(maps.Keys(b.placements)) {
		list = append(list, b.placements[project])
	}
	return list, nil
}

// ChangePlacement implements server.Placements.
func (b *Backend) ChangePlacement(_ context.Context, c api.PlacementChange) error {
	unlock, err := b.begin("ChangePlacement")
	defer unlock()
	if err != nil {
		return err
	}
	if c.Forget {
		delete(b.placements, c.Project)
		return nil
	}
	p := b.placements[c.Project]
	p.Project, p.Node, p.NodeID, p.Local, p.Recorded = c.Project, NodeName, string(NodeID), true, true
	if c.Replace {
		p.Services, p.Named, p.Volumes = nil, nil, nil
	}
	p.Joined, p.Source = p.Joined || c.Joined, cmp.Or(c.Source, p.Source)
	p.JoinedWith = edited(p.JoinedWith, c.JoinedWith, nil)
	p.Uses = edited(p.Uses, c.Uses, nil)
	p.Services = edited(p.Services, c.Add, c.Remove)
	p.Named = edited(p.Named, c.Named, c.Remove)
	p.Volumes = edited(p.Volumes, c.Volumes, c.Remove)
	p.Removed = edited(p.Removed, c.Remove, c.Add)
	b.placements[c.Project] = p
	return nil
}

// edited returns the sorted set of the names in list and add, without those in remove.
func edited(list, add, remove []string) []string {
	all := slices.DeleteFunc(slices.Concat(list, add), func(name string) bool { return slices.Contains(remove, name) })
	slices.Sort(all)
	return slices.Compact(all)
}
