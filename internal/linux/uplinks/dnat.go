package uplinks

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
)

// ForeignDNAT returns another program's NAT rule that would intercept connections to a container's published port. It
// checks each address of the port, for connections from the uplinks and from the host itself.
func (h Host) ForeignDNAT(rules firewall.Ruleset, uplinks []nlx.Link, p publish.Port, c firewall.Container) (firewall.DNAT, bool) {
	addrs := []nlx.Addr{{Prefix: netip.PrefixFrom(p.Host, p.Host.BitLen())}}
	if !p.Host.IsValid() {
		addrs = h.Addrs
	} else if i := slices.IndexFunc(h.Addrs, func(a nlx.Addr) bool { return a.Prefix.Addr() == p.Host }); i >= 0 {
		addrs = h.Addrs[i : i+1]
	}
	for _, a := range addrs {
		// An address that is not on an uplink, such as a VM bridge's address, can be reached through any uplink.
		var interfaces []string
		if i := slices.IndexFunc(uplinks, func(l nlx.Link) bool { return l.Index == a.Index && l.Kind != "dummy" }); i >= 0 {
			interfaces = Names(uplinks[i : i+1])
		} else if !a.Prefix.Addr().IsLoopback() {
			interfaces = Names(uplinks)
		}
		for _, in := range append(interfaces, "") {
			if d, found := rules.ForeignDNAT(firewall.Call{In: in, Addr: a.Prefix.Addr(), Protocol: p.ProtocolName(), Port: p.HostPort}, c); found {
				return d, true
			}
		}
	}
	return firewall.DNAT{}, false
}
