package diagnose

import (
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// overrideTarget translates a destination that a DNS override covers, such as photos.example.com, into the override's
// target. It returns any other destination unchanged, and so a container's own name, which DNS prefers too.
func (p *parts) overrideTarget(d directory, typed string) (target string) {
	p.View(func(s *ipam.State) { target = zone.OverrideTarget(s, typed) })
	if target == typed {
		return typed
	}
	if _, err := d.find(typed); !isNotFound(err) {
		return typed
	}
	return target
}

// overrides returns the state of each DNS override in the cluster. It returns nil if Stellar's DNS is switched off.
func (b *Backend) overrides(p *parts) (out []check.Override) {
	if !b.cfg.DNS.Enabled {
		return nil
	}
	p.View(func(s *ipam.State) {
		for _, e := range zone.OverrideEntries(s) {
			o := check.Override{Name: e.Name, Target: e.Value, TargetMissing: e.State == zone.StateNoTarget}
			if e.State == zone.StateNetworkName {
				o.Network = zone.LastLabel(e.Name)
			}
			out = append(out, o)
		}
	})
	return out
}
