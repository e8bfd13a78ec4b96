package networks

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/ipam"
)

var _ server.Placements = (*Backend)(nil)

// Placements implements server.Placements.
func (b *Backend) Placements(context.Context) ([]api.Placement, error) {
	p, err := b.Parts()
	if err != nil {
		return nil, err
	}
	return p.Manager.Placements(), nil
}

// ChangePlacement implements server.Placements.
func (b *Backend) ChangePlacement(ctx context.Context, c api.PlacementChange) error {
	p, err := b.Parts()
	if err != nil {
		return err
	}
	plan, caughtUp := p.Manager.read()
	if err := p.Manager.projects.change(plan, c); err != nil {
		return err
	}
	p.Manager.notifyAgent() // An accepted stray copy gets its names, also without a leader.
	if caughtUp {
		p.Manager.publishPlacements(ctx, plan)
	}
	return nil
}

// Placements returns each node's share of the compose projects, by project and node. It reads all leases.
func (m *Manager) Placements() (list []api.Placement) {
	plan := m.latest()
	own := m.projects.read(plan).Projects
	m.cfg.Cluster.View(func(s *ipam.State) { list = placementsOf(s, plan, m.cfg.Node, own) })
	return list
}

// placementsOf joins the records with what subnets and leases show. Only those tell of a node that runs an
// earlier release, or has not started the project since its upgrade. It is pure.
func placementsOf(s *ipam.State, plan Plan, self ipam.NodeID, own []api.Placement) (list []api.Placement) {
	type key struct {
		node    ipam.NodeID
		project string
	}
	all := map[key]api.Placement{}
	guests := map[key]bool{} // the node uses a network of the project for another project
	record := func(node ipam.NodeID, name string, p api.Placement) {
		p.Node = name
		all[key{node, p.Project}] = p
		for _, used := range p.Uses {
			guests[key{node, used}] = true
		}
	}
	for _, p := range plan.Placements {
		if p.Node != self {
			record(p.Node, p.NodeName, recordedPlacement(p.Placement))
		}
	}
	for _, p := range own {
		record(self, "", p)
	}
	holders := map[key]bool{}
	for sub := range s.Subnets() {
		n, _ := s.Network(sub.Network)
		if sub.State != ipam.Held {
			continue
		}
		holders[key{sub.Node, n.Project.Name}] = n.Project.Name != ""
		for l, service := range s.Services(sub.SubnetKey) {
			if k := (key{sub.Node, s.LeaseNames(l).Project}); k.project != "" {
				p := all[k]
				p.Running, p.Networks = append(p.Running, service.Name), append(p.Networks, n.Name)
				if all[k] = p; k.project != n.Project.Name {
					guests[key{sub.Node, n.Project.Name}] = true
				}
			}
		}
	}
	for k, holds := range holders {
		if p, known := all[k]; holds && (known || !guests[k]) {
			p.Up = true
			all[k] = p
		}
	}
	for k, p := range all {
		node, _ := s.Node(k.node)
		p.Project, p.Node, p.Local = k.project, cmp.Or(node.Name, p.Node), k.node == self
		p.Running, p.Networks = slices.Compact(slices.Sorted(slices.Values(p.Running))), slices.Compact(slices.Sorted(slices.Values(p.Networks)))
		if !p.Recorded {
			p.Services = slices.DeleteFunc(slices.Clone(p.Running), func(name string) bool { return strings.HasSuffix(name, "-run") }) // one-off containers
		}
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b api.Placement) int {
		return cmp.Or(cmp.Compare(a.Project, b.Project), cmp.Compare(a.Node, b.Node))
	})
	return list
}

// onlyGuestsHold reports whether the other nodes use the project's networks only for other projects.
func (m *Manager) onlyGuestsHold(project string) bool {
	return !slices.ContainsFunc(m.Placements(), func(p api.Placement) bool { return p.Project == project && !p.Local && p.Up })
}
