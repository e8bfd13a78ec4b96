package netsetup

import (
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/uplinks"
)

// accepting returns the rules that belong in Stellar's iptables chains.
func (ipt *iptables) accepting() exception {
	settings, node := ipt.describe()
	return exception(settings.Exception(node))
}

// acceptingIPv6 returns the rules of Stellar's chains for ip6tables.
func (ipt *iptables) acceptingIPv6(p ula.Prefix) exception {
	settings, node := ipt.describe()
	settings.Uplinks = append(settings.Uplinks, uplinks.Names(loadOrZero(&ipt.v6.host).uplinks)...)
	return exception(settings.IPv6Exception(node, p))
}

// describe returns the settings and node state from which Stellar's iptables rules are generated.
func (ipt *iptables) describe() (noderules.Iptables, noderules.Node) {
	networks, docker := ipt.filters.networks.Load(), ipt.docker.state.Load()
	settings := noderules.Iptables{
		LinkPrefix: hostPrefix, Uplinks: ipt.forwarding.uplinkNames(), UplinksUnknown: ipt.forwarding.observed.Load() == nil,
		DNS: ipt.cfg.DNS, DockerPresent: len(docker.all) > 0,
	}
	node := noderules.Node{Host: ipt.describeHost(), Networks: networks.describe(), Docker: docker.describe(networks, nil), Lookalikes: docker.lookalikes}
	node.Forwards.Spec = loadOrZero(&ipt.forwarding.ports.applied).Spec
	return settings, node
}
