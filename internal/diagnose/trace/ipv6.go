package trace

import (
	"cmp"
	"net/netip"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/ula"
)

// UseIPv6 turns the facts that the caller has given for IPv4 addresses into those for their IPv6
// addresses. Call it before Collect. IPv6 is routed also on the bridge, with static neighbour
// entries, and reaches other nodes only through the tunnel.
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

// NoIPv6 is the side of an end that has no IPv6 address. Its other hops would only repeat that.
func NoIPv6(node string, end api.TraceEnd, why cause.Finding) api.TraceSide {
	p := path{f: &Facts{Node: node}}
	p.add(whatEndpoint, end.String(), broken(why.Code, why.Mend, "%s", why.Message))
	return api.TraceSide{Node: node, Leave: p.hops, Enter: p.hops}
}

// ipv6Commands selects IPv6 in the ip(8) commands of a fix.
var ipv6Commands = strings.NewReplacer("ip route ", "ip -6 route ", "ip rule", "ip -6 rule", "ip neigh ", "ip -6 neigh ")

// staticGateway reports whether the container's neighbour entry for its gateway is the agent's.
func (f *Facts) staticGateway() bool { return f.Routed || f.IPv6 }

// resolution names the protocol that finds the MAC address for a.
func resolution(a netip.Addr) string {
	if a.Is6() {
		return "neighbour discovery"
	}
	return "ARP"
}

// forwardingIPv6 is forwarding for IPv6. The fix names no sysctl: all.forwarding would delete the
// default routes from router advertisements.
func (p *path) forwardingIPv6(dev string) verdict {
	switch on, known := p.f.Host.Forwarding[dev]; {
	case !known:
		return unknown("net.ipv6.conf.all.forwarding cannot be read")
	case on != "1":
		return broken(cause.Forwarding, "systemctl restart stellar", "IPv6 forwarding is off on %s", dev)
	}
	return fine("on")
}
