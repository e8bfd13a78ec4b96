package netsetup

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

// In a connected Docker network, a container has Docker's interface with the address DOCKER, and Stellar's interface
// with the address LEASE. Its neighbours know only DOCKER, and other machines know only LEASE. This file
// describes the routes and rules inside the container that hide that difference:
//
//	main table: PREFIX via GATEWAY metric 4095
//	            PREFIX dev stellar0 metric 4096
//	rule 31999: fwmark STELLAR-MARK lookup 1000+IFINDEX
//	            fwmark DOCKER-MARK lookup main
//	rule 32768: from DOCKER lookup 1000+IFINDEX
//	table ip stellar-link-stellar0
const (
	// These bases plus the index of Stellar's interface give two packet marks. NAT lets a socket at one of the container's
	// addresses use the interface that has the other address. The marks route such a socket's packets through Stellar's
	// interface, and through Docker's.
	stellarMarkBase, dockerMarkBase = layout.ViaStellarMark, layout.ViaDockerMark

	markRulePriority = sourceRulePriority - 1
	// lastResortPriority comes after the kernel's own rules, so that the rule applies only if no other route exists.
	lastResortPriority = 32768

	// connectedRouteMetric makes the route through the gateway win over the on-link route, which has subnetMetric.
	connectedRouteMetric = subnetMetric - 1
)

// connectedRoutes returns the routes to a connected network that belong in the container's main table.
//
// Each prefix gets two routes. The on-link route exists for VPN containers, which open their firewall only for on-link
// prefixes in the main table. That route cannot carry traffic, because the host does not answer ARP requests. The
// traffic takes the other route, which goes through the gateway and has a lower metric.
func connectedRoutes(n nodeState, r routing) (routes []containerRoute) {
	if !r.onLink {
		return nil
	}
	for _, prefix := range n.networks.prefixesOf(r.network.Prefix) {
		routes = append(routes,
			containerRoute{dst: prefix, via: r.network.gateway, metric: connectedRouteMetric, table: unix.RT_TABLE_MAIN},
			containerRoute{dst: prefix, metric: subnetMetric, table: unix.RT_TABLE_MAIN})
	}
	return routes
}

// translation describes the address translation inside a container, for one interface of a connected network.
type translation struct {
	ifname string
	index  int
	lease  netip.Addr
	docker netip.Prefix   // the address and its subnet's length; invalid until Docker has given the container its address
	routed []netip.Prefix // the destinations that an unbound socket reaches through this interface
}

func (t translation) stellarMark() uint32 { return stellarMarkBase + uint32(t.index) }
func (t translation) dockerMark() uint32  { return dockerMarkBase + uint32(t.index) }

// policyRules returns the routing rules that send the packets of a translated connection out through the interface that
// the other side knows.
//
// nftables sets a mark on these packets, and the first two rules match the marks. However, the kernel must find some
// route for a packet before nftables even sees it, and the container may have no default route. The last rule therefore
// provides a fallback route for packets from the Docker address.
func (t translation) policyRules() []nlx.PolicyRule {
	if !t.docker.IsValid() {
		return nil
	}
	return []nlx.PolicyRule{
		{Priority: markRulePriority, Protocol: protocol, Lookup: true, Table: sourceTable(t.index), Mark: t.stellarMark(), Mask: ^uint32(0)},
		{Priority: markRulePriority, Protocol: protocol, Lookup: true, Table: unix.RT_TABLE_MAIN, Mark: t.dockerMark(), Mask: ^uint32(0)},
		{Priority: lastResortPriority, Protocol: protocol, Lookup: true, Table: sourceTable(t.index), Src: single(t.docker.Addr())},
	}
}

// owns reports whether a routing rule belongs to this interface's translation. The rule may be outdated.
func (t translation) owns(r nlx.PolicyRule) bool {
	ofInterface := r.Table == sourceTable(t.index) || r.Mark == t.dockerMark()
	ofTranslation := r.Priority == markRulePriority || r.Priority == lastResortPriority
	return r.Protocol == protocol && ofInterface && ofTranslation
}

// link describes the interface's nftables table.
func (t translation) link() noderules.ConnectedLink {
	return noderules.ConnectedLink{
		Ifname: t.ifname, Lease: t.lease, Docker: t.docker, Routed: t.routed, StellarMark: t.stellarMark(), DockerMark: t.dockerMark(),
	}
}
