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
	// replyMarkBase is used to mark reply packets on connections translated from LEASE to DOCKER. The packet mark is
	// replyMarkBase plus the interface index.
	replyMarkBase = 0x91000000

	replyMarkPriority = sourceRulePriority - 1
	// lastResortPriority comes after the kernel's own rules, so that the rule applies only if no other route exists.
	lastResortPriority = 32768

	// connectedRouteMetric makes the route through the gateway win over the on-link route, which has subnetMetric.
	connectedRouteMetric = subnetMetric - 1
)

// connectedRoutes returns the routes that an interface of a connected network has in the container's main table.
//
// A VPN container reads the on-link routes of that table, and lets only their prefixes past its firewall. The host
// answers no ARP requests, so a second route with a lower metric sends the packets to the gateway.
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

// policyRules returns the routing rules for the replies of translated connections. The kernel must find some route
// for a reply before nftables can mark it. The second rule provides that route in a container without a default route.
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
