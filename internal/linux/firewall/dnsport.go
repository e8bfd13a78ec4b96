package firewall

import (
	"encoding/json"

	"stellar.io/stellar/internal/linux/noderules/layout"
)

// translatedDNSPort returns the target port if r is Stellar's DNAT rule for DNS queries to the gateway. It returns 0
// for any other rule. Stellar installs such rules only if the kernel does not allow it to rewrite packets directly.
func (r *nftRule) translatedDNSPort() uint16 {
	if r.Table != layout.Table || r.Chain != layout.DNSNAT {
		return 0
	}
	var statements []struct{ DNAT struct{ Port uint16 } }
	if err := json.Unmarshal(r.Expr, &statements); err != nil || len(statements) == 0 {
		return 0
	}
	return statements[len(statements)-1].DNAT.Port
}

// afterDNSTranslation returns the packet as it appears at the given hook, after any translation of the DNS port.
func (r Ruleset) afterDNSTranslation(h Hook, p Packet) Packet {
	if p.DNS && r.dnsPort != 0 && h == (Hook{Family: "ip", Name: "input"}) {
		p.Port, p.Published = r.dnsPort, true
	}
	return p
}
