package networks

import (
	"context"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/network/projects"
	"stellar.io/stellar/internal/project/record"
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
	return p.Manager.changePlacements(ctx, c)
}

// changePlacements saves all of the changes or none, and then tries to publish them.
func (m *Manager) changePlacements(ctx context.Context, changes ...api.PlacementChange) error {
	if err := m.projects.Change(changes...); err != nil {
		return err
	}
	m.notifyAgent() // A container that now belongs on this node must get its DNS names, even without a leader.
	m.publishRecord(ctx)
	return nil
}

// publishRecord updates this node's markers, and tries to publish its record. A command calls it before it returns, so
// that a backup made right afterwards includes the command's changes. keepClaiming retries after a failure.
func (m *Manager) publishRecord(ctx context.Context) {
	if plan, caughtUp := m.read(); caughtUp {
		m.recordMarkers(plan)
	}
	m.projects.Publish(ctx)
}

func (m *Manager) newProjectKeeper() *projects.Keeper {
	return projects.New(projects.Config{
		Node: m.cfg.Node, DataDir: filepath.Dir(m.cfg.File), Cluster: m.cfg.Cluster, Logger: m.cfg.Logger,
		Changed: func() { chans.Notify(m.unpublished) },
		Latest: func() (projects.View, bool) {
			plan, caughtUp := m.read()
			return plan.projectView(), caughtUp
		},
	})
}

func (p Plan) projectView() projects.View {
	view := projects.View{Published: p.Placements}
	for _, n := range p.Networks {
		if n.joinedFor(n.Project.Name) {
			view.WithSubnet = append(view.WithSubnet, n.Project.Name)
		}
	}
	return view
}

// Placements returns the compose services of each node, sorted by project and node. It scans all leases.
func (m *Manager) Placements() []api.Placement { return m.projects.Placements() }

// Projects returns this node's record of compose projects. The caller must not modify it.
func (m *Manager) Projects() record.File { return m.projects.Record(m.plan.Load().projectView()) }

// PlaceService tells the agent whether a compose container belongs on this node; see projects.Keeper.PlaceService.
func (m *Manager) PlaceService(c workload.Container) workload.Verdict {
	return m.projects.PlaceService(m.plan.Load().projectView(), c)
}

// runsNowhereElse reports whether no other node runs the named project. A node that merely uses the project's networks
// as external networks does not count.
func (m *Manager) runsNowhereElse(name string) bool {
	return m.Projects().ProjectOf(name, m.Placements()).OnlyGuestsElsewhere()
}
