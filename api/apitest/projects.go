package apitest

import (
	"cmp"
	"context"
	"maps"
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
		if b.projects[n.Name] == s.Name {
			continue
		}
		c := ipam.CreateNetwork{Name: n.Name, Prefix: n.Subnet, SubnetBits: 26, Internal: n.Internal, Namespaces: cmp.Or(s.Namespace, "default")}
		if !c.Prefix.IsValid() {
			if c.Prefix, err = b.state.FreePrefix(c.SubnetBits, nil); err != nil {
				return up, err
			}
		}
		if err := b.apply(c); err != nil {
			return up, err
		}
		if b.projects == nil {
			b.projects = map[string]string{}
		}
		b.projects[n.Name], up.Added = s.Name, append(up.Added, n.Name)
	}
	return up, nil
}

// DownProject implements server.Projects.
func (b *Backend) DownProject(_ context.Context, name string, networks ...string) (down api.ProjectDown, err error) {
	unlock, err := b.begin("DownProject")
	defer unlock()
	if err != nil {
		return down, err
	}
	for _, n := range slices.Sorted(maps.Keys(b.projects)) {
		if b.projects[n] != name || len(networks) > 0 && !slices.Contains(networks, n) {
			continue
		}
		if err := b.apply(ipam.RemoveNetwork{Name: n}); err != nil {
			return down, err
		}
		delete(b.projects, n)
		down.Left = append(down.Left, n)
	}
	return down, nil
}
