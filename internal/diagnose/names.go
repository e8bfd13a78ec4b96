package diagnose

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// nameConflicts returns those of the whole cluster, by this node's copy of the state.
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

// appendFindings adds another node's findings. Several nodes find the same name conflicts and copies of services, and each
// is kept once.
func appendFindings(all, more []api.CheckFinding) []api.CheckFinding {
	for _, f := range more {
		same := func(o api.CheckFinding) bool { return o.Code == f.Code && o.Subject == f.Subject && o.Mend == f.Mend }
		isClusterWide := f.Code == cause.NameShared || f.Code == cause.NameShadowed || f.Code == cause.ServiceCopies
		if !isClusterWide || !slices.ContainsFunc(all, same) {
			all = append(all, f)
		}
	}
	return all
}
