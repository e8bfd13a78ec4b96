package diagnose

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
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
		inventory.Peers = p.Monitored()
	}
	return inventory
}

// nameConflicts returns the DNS name conflicts in the whole cluster.
func (b *Backend) nameConflicts() []zone.Conflict {
	p, err := b.parts()
	if err != nil {
		return nil
	}
	return b.nameInventory(p).Conflicts()
}

// meaningOf returns what a typed name means to the container with the given address, or to this node's host for the zero
// address. Only a container's own node knows the stopped Docker containers beside it.
func (b *Backend) meaningOf(p *parts, typed string, source netip.Addr) zone.Meaning {
	return b.nameInventory(p).Resolve(typed, source)
}

// nameError returns why a name has no address, or nil if it has one or is unknown.
func nameError(m zone.Meaning) error {
	switch m.Reason {
	case zone.ReasonAmbiguous:
		return api.Errorf(api.CodeConflict, "%s", m.Problem).WithHint(m.Fix)
	case zone.ReasonOtherNamespace, zone.ReasonStopped:
		return api.Errorf(api.CodeNotFound, "%s", m.Problem).WithHint(m.Fix)
	default:
		return nil
	}
}

// forTarget returns the table in which to look up the destination of names.source; see withoutNamesakes.
func (b *Backend) forTarget(names nameTable, p *parts, typed string) (nameTable, error) {
	source := names.source
	isOwnHost := source.node == b.id.ID && !source.isContainer() && !source.isClient && source.service == nil
	switch {
	case slices.ContainsFunc(names.nodes, func(n entry) bool { return n.name == typed }):
		return names, nil
	case source.isContainer() && source.address.IsValid():
		return names.withoutNamesakes(typed, b.meaningOf(p, typed, source.address))
	case isOwnHost:
		return names.withoutNamesakes(typed, b.meaningOf(p, typed, netip.Addr{}))
	}
	return names, nil
}

// withoutNamesakes returns a table without the containers that have the typed name, but that the name does not mean.
// It fails if nothing of that name is left.
func (t nameTable) withoutNamesakes(typed string, m zone.Meaning) (nameTable, error) {
	if !m.IsKnown() {
		return t, nil
	}
	t.endpoints = filter(t.endpoints, func(e entry) bool { return e.fit(typed) == server.NoFit || m.Includes(e.node, e.ref.Container) })
	all := t.services
	t.services = func() []api.ServiceInstance {
		return filter(all(), func(s api.ServiceInstance) bool {
			isOwner := func(c zone.Claim) bool {
				return c.Owner.Project == s.Project && (s.Container == "" || c.Container == "")
			}
			isMeant := func(n entry) bool { return n.name == s.Node && m.Includes(n.node, s.Container) }
			isRecorded := m.Reason == zone.ReasonStopped && slices.ContainsFunc(m.Claims, isOwner)
			return !namesService(typed, s) || isRecorded || slices.ContainsFunc(t.nodes, isMeant)
		})
	}
	hasEndpoint := slices.ContainsFunc(t.endpoints, func(e entry) bool { return e.fit(typed) != server.NoFit })
	if hasEndpoint || slices.ContainsFunc(t.services(), func(s api.ServiceInstance) bool { return namesService(typed, s) }) {
		return t, nil
	}
	return t, nameError(m)
}

// mayBeConnected reports whether the entry is a Docker container with an interface that Stellar has added, as in a
// connected network.
func (e entry) mayBeConnected() bool {
	isDocker := dockerstate.PlainNamespace(e.ref.Namespace) == dockerstate.Namespace
	return isDocker && !dockerstate.IsBridgeName(e.ref.Ifname)
}
