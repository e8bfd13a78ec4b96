package apitest

import (
	"cmp"
	"context"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// UpProject implements server.Projects.
func (b *Backend) UpProject(_ context.Context, s api.ProjectSpec) (up api.ProjectUp, err error) {
	unlock, err := b.begin("UpProject")
	defer unlock()
	if err != nil {
		return up, err
	}
	for _, n := range s.Networks {
		if _, hasSubnet := b.state.SubnetIn(n.Name, NodeID); !hasSubnet {
			up.Added = append(up.Added, n.Name)
		}
	}
	if err := b.apply(upCommand(s)); err != nil {
		return api.ProjectUp{}, err
	}
	return up, nil
}

func upCommand(s api.ProjectSpec) ipam.UpProject {
	c := ipam.UpProject{Node: NodeID, Project: s.Name, Namespace: cmp.Or(s.Namespace, "default"), Join: s.Join, Outside: true, Closed: true}
	for _, n := range s.Networks {
		c.Networks = append(c.Networks, ipam.ProjectNetwork(n))
	}
	return c
}

// CheckProjects implements server.Projects.
func (b *Backend) CheckProjects(_ context.Context, specs []api.ProjectSpec) error {
	unlock, err := b.begin("CheckProjects")
	defer unlock()
	if err != nil {
		return err
	}
	for _, s := range specs {
		if err := upCommand(s).Check(b.state); err != nil {
			return err
		}
	}
	return nil
}

// DownProject implements server.Projects.
func (b *Backend) DownProject(_ context.Context, name string, networks ...string) (down api.ProjectDown, err error) {
	unlock, err := b.begin("DownProject")
	defer unlock()
	if err != nil {
		return down, err
	}
	c := ipam.DownProject{Node: NodeID, Project: name}
	for sub := range b.state.SubnetsOf(NodeID) {
		switch n, _ := b.state.Network(sub.Network); {
		case n.Project.Name != name || len(networks) > 0 && !slices.Contains(networks, n.Name):
		case b.state.Usage(sub.SubnetKey).Used > 0:
			down.Kept = append(down.Kept, n.Name)
		default:
			c.Networks = append(c.Networks, n.Name)
		}
	}
	down.Left = c.Networks
	return down, b.apply(c)
}
