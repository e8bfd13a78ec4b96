package diagnose

import (
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/service/settings"
	"stellar.io/stellar/ipam"
)

// overrideTarget translates a destination that a DNS override covers, such as photos.example.com, into the override's
// target. It returns any other destination unchanged, and so a container's own name, which DNS prefers too.
func (p *parts) overrideTarget(names nameTable, typed string) (target string) {
	p.View(func(s *ipam.State) { target = zone.OverrideTarget(s, typed) })
	if target == typed {
		return typed
	}
	if _, err := names.find(typed); !isNotFound(err) {
		return typed
	}
	return target
}

// recordReport returns the warnings and notes about the cluster's DNS records. Each fix names a server even on a server, so
// that the reports of all nodes merge into one.
func (b *Backend) recordReport(p *parts) (report settings.RecordReport) {
	if b.cfg.DNS.Enabled {
		peers := p.Monitored()
		p.View(func(s *ipam.State) { report = settings.EvaluateRecords(s, peers, serverFor(s, "")) })
	}
	return report
}
