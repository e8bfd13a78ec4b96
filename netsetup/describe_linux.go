package netsetup

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/uplinks"
)

// This file translates the package's state into the description from which package noderules builds the rules.

func (env *env) describeHost() noderules.Host {
	c := env.cfg
	h := noderules.Host{
		Range: c.Network, Subnet: c.Subnet, Gateway: c.Gateway, NamedGateway: RoutedGateway, Tunnel: c.Tunnel,
		AgentPorts: c.AgentPorts, Metrics: c.Metrics, ProbePort: c.ProbePort, Masquerade: c.Masquerade, HasIPv6: env.hasIPv6, RewriteRefused: c.rewriteRefused,
	}
	if !c.routed() {
		h.Bridge = c.Bridge
	}
	return h
}

func (r *networkList) describe() (n noderules.Networks) {
	for _, w := range r.named() {
		n.Named = append(n.Named, noderules.Network{Prefix: w.Prefix, Subnet: w.Subnet, Prefixes: r.prefixesOf(w.Prefix), Internal: w.Internal})
	}
	for _, g := range r.grants {
		n.Grants = append(n.Grants, noderules.Grant(g))
	}
	return n
}

// networkListOf rebuilds a networkList from the output of networkList.describe. That output lacks the networks' names,
// so they stay empty. It also does not say which of a network's prefixes was the original one, so NetworkSpec.PartOf
// refers to the lowest prefix.
func networkListOf(c Config, n noderules.Networks) (*networkList, error) {
	var specs []NetworkSpec
	for _, w := range n.Named {
		spec := NetworkSpec{Prefix: w.Prefix, Subnet: w.Subnet, Internal: w.Internal}
		if lowest := w.Prefixes[0]; lowest != w.Prefix {
			spec.PartOf = lowest
		}
		specs = append(specs, spec)
	}
	r, err := newNetworkList(c, specs, nil)
	if err != nil {
		return nil, err
	}
	var grants []Grant
	for _, g := range n.Grants {
		grants = append(grants, Grant(g))
	}
	return r.with(r.named(), grants), nil // Unlike newNetworkList, r.with does not extend a grant to a network's other prefixes.
}

func describeOpened(ipv4 []nlx.Link, ipv6 ipv6Transit) noderules.Opened {
	bridges := uplinks.Names(slices.DeleteFunc(slices.Concat(ipv4, ipv6.opened), func(l nlx.Link) bool { return !isBridge(l) }))
	slices.Sort(bridges)
	return noderules.Opened{IPv4: uplinks.Names(ipv4), IPv6: uplinks.Names(ipv6.opened), AllIPv6: ipv6.all, Bridges: slices.Compact(bridges)}
}

func (s *dockerState) describe(networks *networkList, uplinkNames []string) *noderules.Docker {
	d := &noderules.Docker{Uplinks: uplinkNames, CustomBridges: s.customBridges()}
	for _, w := range networks.named() {
		if w.NoGuests {
			d.NoGuests = append(d.NoGuests, w.Prefix)
		}
	}
	for _, b := range s.bridges {
		own := b.network.Prefix
		others := slices.DeleteFunc(slices.Clone(networks.prefixesOf(own)), func(p netip.Prefix) bool { return p == own })
		_, pool := dockerstate.Halves(b.network.Subnet)
		d.Bridges = append(d.Bridges, noderules.DockerBridge{Name: b.name, Pool: pool, Prefixes: slices.Insert(others, 0, own)})
	}
	for _, p := range s.ports {
		if p.bridge != 0 {
			d.Leases = append(d.Leases, noderules.Lease{Addr: p.Addr, DockerAddr: p.DockerAddr, Port: p.HostIfname, NoDefaultRoute: p.side})
		}
	}
	return d
}
