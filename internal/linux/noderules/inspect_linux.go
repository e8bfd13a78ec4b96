package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// Expected says which protections Inspect must find.
type Expected struct {
	Routed      bool // The default network has no bridge.
	BridgeInUse bool // A container is on the bridge.
	Isolated    bool // A container is in a named network.
	HasIPv6     bool // The kernel supports IPv6.
}

// Inspection is the result of Inspect.
type Inspection struct {
	Missing   []rules.Part
	Endpoints map[string]Endpoint // The endpoints that the source filter admits.
}

// Inspect compares the kernel with the rules that want requires, and changes nothing. It leaves out masquerading and the
// rules that depend on the agent's configuration. Rules are compared by their comments, so the addresses in the expected
// rules do not matter.
func Inspect(keeper *rules.Keeper, want Expected) (Inspection, error) {
	host := Host{
		Range: anyAddress, Subnet: anyAddress, Gateway: netip.IPv4Unspecified(), NamedGateway: netip.IPv4Unspecified(),
		Masquerade: true, HasIPv6: want.HasIPv6, RewriteRefused: !keeper.CanRewrite(),
	}
	if !want.Routed {
		host.Bridge = "bridge"
	}
	w := NewWriter(keeper, nil)
	installed, err := w.Installed(host)
	if err != nil {
		return Inspection{}, err
	}
	node := Node{Host: host, BridgeInUse: want.BridgeInUse, TunnelTo: installed.TunnelTo}
	for _, network := range installed.Networks.Named {
		damaged := slices.Contains(network.Prefixes, netip.Prefix{}) || !network.Prefix.IsValid()
		if want.Isolated && !damaged {
			node.Networks.Named = append(node.Networks.Named, network)
		}
	}
	b := newBuilder(node)
	b.isolated, b.shortcuts = want.Isolated, false
	missing, _, err := w.section.Missing(b.tables())
	missing = slices.DeleteFunc(missing, func(p rules.Part) bool { return p.Chain() == layout.Postrouting })
	return Inspection{Missing: missing, Endpoints: installed.Endpoints}, err
}

// SourceFilterIntact reports whether all anti-spoofing rules are present in the kernel. If routed is true, it checks
// the rules for routed endpoints. Otherwise it checks the rules for bridge ports.
func (i Inspection) SourceFilterIntact(routed bool) bool {
	family := rules.Bridge
	if routed {
		family = rules.IPv4
	}
	return !slices.ContainsFunc(i.Missing, func(p rules.Part) bool {
		return p.Family == family && slices.Contains([]string{"", layout.Prerouting, layout.SourceFilter}, p.Chain())
	})
}

// InspectIngress returns the tables, chains and rules for --allow-from that are missing from the kernel. It changes nothing.
func InspectIngress(keeper *rules.Keeper) ([]rules.Part, error) {
	b := newBuilder(Node{Host: Host{Subnet: anyAddress}, Ingress: &Ingress{}})
	b.ip.filter(layout.Forward, rules.Forward, beforeIptables, b.checkAllowFrom())
	missing, _, err := newSection(keeper, nil).Missing([]rules.Table{b.ip.finish()})
	return missing, err
}
