package diagnose

import (
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// nameConflicts returns the DNS name conflicts in the whole cluster, according to this node's copy of the state.
func (b *Backend) nameConflicts() (out []check.NameConflict) {
	p, err := b.parts()
	if err != nil || !b.cfg.DNS.Enabled {
		return nil
	}
	var inventory zone.Inventory
	p.View(func(s *ipam.State) { inventory = zone.InventoryOf(s) })
	for _, c := range inventory.Conflicts() {
		out = append(out, check.NameConflict(c))
	}
	return out
}
