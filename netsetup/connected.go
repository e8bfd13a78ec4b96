package netsetup

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/rules"
)

// In a connected Docker network, a container has Docker's interface with the address DOCKER, and Stellar's interface
// with the address LEASE. Its programs were set up for DOCKER alone, but other machines know only LEASE. This file
// describes the routes and rules inside the container that hide that difference:
//
//	main table: PREFIX via GATEWAY metric 4095
//	            PREFIX dev stellar0 metric 4096
//	rule 31999: fwmark MARK lookup 1000+IFINDEX
//	rule 32768: from DOCKER lookup 1000+IFINDEX
//	table ip stellar-link-stellar0
const (
	// replyMarkBase plus an interface's index gives the packet mark for that interface's replies. When a client
	// connects to the container's Stellar address, NAT redirects it to the Docker address. The mark lets a routing rule
	// send the replies back through Stellar's interface.
	replyMarkBase = 0x91000000

	replyMarkPriority = sourceRulePriority - 1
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
	docker netip.Addr     // invalid until Docker has given the container its address
	routed []netip.Prefix // the destinations that an unbound socket reaches through this interface
}

func (t translation) replyMark() uint32 { return uint32(replyMarkBase + t.index) }

// policyRules returns two routing rules that send the replies of translated connections out through Stellar's
// interface.
//
// nftables sets a mark on these replies, and the first rule matches that mark. However, the kernel must find some route
// for a reply before nftables even sees it, and the container may have no default route. The second rule therefore
// provides a fallback route for packets from the Docker address.
func (t translation) policyRules() []nlx.PolicyRule {
	if !t.docker.IsValid() {
		return nil
	}
	return []nlx.PolicyRule{
		{Priority: replyMarkPriority, Protocol: protocol, Lookup: true, Table: sourceTable(t.index), Mark: t.replyMark(), Mask: ^uint32(0)},
		{Priority: lastResortPriority, Protocol: protocol, Lookup: true, Table: sourceTable(t.index), Src: single(t.docker)},
	}
}

// table returns the interface's nftables table.
func (t translation) table() []rules.Table {
	return noderules.ConnectedLink{Ifname: t.ifname, Lease: t.lease, DockerAddr: t.docker, Routed: t.routed, ReplyMark: t.replyMark()}.Table()
}
