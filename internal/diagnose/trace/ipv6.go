package trace

import (
	"cmp"
	"net/netip"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/ula"
)

// UseIPv6 converts the IPv4 addresses in the facts to their IPv6 equivalents. Call it before Collect.
//
// It also adjusts the expected path, which differs from IPv4 in two ways:
//   - Packets are routed even between containers on the same bridge.
//   - Packets to other nodes always use the tunnel.
func (f *Facts) UseIPv6(prefix ula.Prefix, gateway netip.Addr) {
	f.IPv6, f.Gateway = true, gateway
	for _, end := range []*api.TraceEnd{&f.Local, &f.Remote} {
		end.Address = cmp.Or(prefix.Addr(end.Address), end.Address)
	}
	f.Network, f.Subnet, f.PeerSubnet = prefix.Prefix(), prefix.Subnet(f.Subnet), prefix.Subnet(f.PeerSubnet)
	if f.Switched {
		f.RemoteBridge, f.Switched = f.BridgeName, false
	}
	f.NextHop, f.Router, f.HostIP = netip.Addr{}, netip.Addr{}, netip.Addr{}
}

// NoIPv6 returns a node's side of a trace when the local host or container has no IPv6 address. The side has a single
// broken hop, because all other hops would fail for the same reason.
func NoIPv6(node string, end api.TraceEnd, why cause.Finding) api.TraceSide {
	p := path{f: &Facts{Node: node}}
	p.add(whatEndpoint, end.String(), brokenFix(why.Code, why.Fix(), "%s", why.Message))
	return api.TraceSide{Node: node, Leave: p.hops, Enter: p.hops}
}

// ipv6Commands adds the option -6 to the ip(8) commands in a fix.
var ipv6Commands = strings.NewReplacer("ip route ", "ip -6 route ", "ip rule", "ip -6 rule", "ip neigh ", "ip -6 neigh ")

// staticGateway reports whether the agent installs a static neighbour entry for the container's gateway.
func (f *Facts) staticGateway() bool { return f.Routed || f.IPv6 }

// resolution returns the name of the protocol that resolves the IP address to a MAC address.
func resolution(a netip.Addr) string {
	if a.Is6() {
		return "neighbour discovery"
	}
	return "ARP"
}
