package diagnose

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// nameInventory returns the DNS names of the whole cluster, according to this node's copy of the state. It is empty if
// Stellar's DNS is switched off.
func (b *Backend) nameInventory(p *parts) (inventory zone.Inventory) {
	if b.cfg.DNS.Enabled {
		local := p.LocalNames()
		p.View(func(s *ipam.State) { inventory = zone.InventoryOf(s, b.id.ID, local) })
	}
	return inventory
}

// nameConflicts returns the DNS name conflicts in the whole cluster.
func (b *Backend) nameConflicts() (out []check.NameConflict) {
	p, err := b.parts()
	if err != nil {
		return nil
	}
	for _, c := range b.nameInventory(p).Conflicts() {
		out = append(out, check.NameConflict(c))
	}
	return out
}

// namesakeNotes returns the notes about names that several machines use in this node's connected networks.
func (b *Backend) namesakeNotes(p *parts) []string {
	return check.NamesakeNotes(b.id.Name, b.nameInventory(p).Ambiguities())
}

// forTarget returns the directory in which to look up the target of d.asker; see withoutNamesakes. Only the asker's own
// node knows which names are reserved there.
func (b *Backend) forTarget(d directory, p *parts, typed string) (directory, error) {
	if local := p.LocalNames(); local == nil || len(local.Containers) == 0 || d.asker.node != b.id.ID {
		return d, nil
	}
	reserved, ok := b.nameInventory(p).Reserved(typed, d.asker.address)
	if !ok {
		return d, nil
	}
	return d.withoutNamesakes(typed, reserved)
}

// withoutNamesakes returns a directory without the containers that DNS hides from d.asker, because a container of the
// asker's machine has reserved the typed name. It fails if nothing of that name is left.
func (d directory) withoutNamesakes(typed string, reserved zone.Reserved) (directory, error) {
	d.endpoints = filter(d.endpoints, func(e place) bool {
		return reserved.Admits(zone.Host{Node: e.node, Network: e.network, Project: e.project, Services: []string{e.serviceName}})
	})
	all := d.services
	d.services = func() []api.ServiceInstance {
		return filter(all(), func(s api.ServiceInstance) bool {
			h := zone.Host{Project: s.Project, Services: []string{s.Service}}
			if i := slices.IndexFunc(d.nodes, func(n place) bool { return n.name == s.Node }); i >= 0 {
				h.Node = d.nodes[i].node
			}
			return !namesService(typed, s) || reserved.Admits(h)
		})
	}
	hasEndpoint := slices.ContainsFunc(d.endpoints, func(e place) bool { return e.fit(typed) != server.NoFit })
	isNode := slices.ContainsFunc(d.nodes, func(n place) bool { return n.name == typed })
	if hasEndpoint || isNode || slices.ContainsFunc(d.services(), func(s api.ServiceInstance) bool { return namesService(typed, s) }) {
		return d, nil
	}
	owner, state := reserved.Owners[0], "has no address in the cluster"
	if owner.Stopped {
		state = "is stopped"
	}
	return d, api.Errorf(api.CodeConflict, "for this source, %q means the container %s on node %s, which %s", typed, owner.Name, d.nodeName(d.asker.node), state).
		WithHint("to reach a container of that name on another machine, use its IP address from `stellar dns ls` as the destination")
}

// mayBeConnected reports whether the place is a Docker container with an interface that Stellar has added, as in a
// connected network.
func (p place) mayBeConnected() bool {
	isDocker := dockerstate.PlainNamespace(p.ref.Namespace) == dockerstate.Namespace
	return isDocker && !dockerstate.IsBridgeName(p.ref.Ifname)
}
