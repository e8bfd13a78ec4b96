package netsetup

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/rules"
)

// outsideSet lists the networks outside the cluster's range, in the table `inet stellar`.
const outsideSet = "outside"

// withOutsideNetworks extends the result of wayOut, which knows the cluster's range alone, so that
// clients and the networks outside that range can reach each other. The isolation table still
// decides by the grants.
//
//	iifname TUNNEL ip saddr SUBNET ip daddr @outside accept
//	oifname TUNNEL ip saddr @outside ip daddr SUBNET accept
func (n *Network) withOutsideNetworks(tables []rules.Table, elements rules.Elements) ([]rules.Table, rules.Elements) {
	c, outside := n.cfg, n.realms.Load().elsewhere()
	if c.Tunnel == "" || len(outside) == 0 {
		return tables, elements
	}
	t, tunnel := &tables[0], rules.Name(c.Tunnel)
	forward := &t.Chains[slices.IndexFunc(t.Chains, func(c rules.Chain) bool { return c.Name == chainGuard })]
	forward.Rules = append([]rules.Rule{
		rules.NewRule("from clients to networks outside the range", rules.IsIPv4(), rules.InName.Is(tunnel...),
			rules.Source.Within(c.Subnet), rules.In(outsideSet, rules.Destination), rules.Accept()),
		rules.NewRule("from networks outside the range to clients", rules.IsIPv4(), rules.OutName.Is(tunnel...),
			rules.In(outsideSet, rules.Source), rules.Destination.Within(c.Subnet), rules.Accept()),
	}, forward.Rules...)
	t.Sets = append(t.Sets, rules.Set{Name: outsideSet, Key: []rules.Type{rules.IPv4Addr}, Ranges: true})
	if elements == nil {
		elements = rules.Elements{}
	}
	elements[outsideSet] = rangeKeys(outside)
	return tables, elements
}

func rangeKeys(prefixes []netip.Prefix) map[string]string {
	keys := make(map[string]string, len(prefixes))
	for _, p := range prefixes {
		keys[joinSpans([]span{spanOf(p)})] = ""
	}
	return keys
}
