// Package layout names the nftables tables and chains that package noderules writes. The agent and the CLI use it to
// recognise Stellar's rules among other programs' rules. It is separate from noderules, and imports nothing of
// Stellar, because noderules depends on packages that read the host's firewall. This is its only file.
package layout

import (
	"slices"
	"strings"
)

// These are the names of the tables.
const (
	// Table holds a node's ruleset, in the families ip, ip6, arp and bridge. Every release replaces the tables of
	// this name when it starts, so a downgrade leaves none of these rules behind.
	Table = "stellar"
	// PortsTable holds the published ports. It is a separate table because its name is part of the exported API.
	PortsTable = "stellar-ports"
	// BlockedTable exists in the family ip6 after the kernel has refused an IPv6 rule.
	BlockedTable = "stellar-blocked"
)

// These names are used inside containers.
const (
	linkTablePrefix = "stellar-link-"
	// LinkRequests is the chain of a LinkTable that translates incoming requests.
	LinkRequests = "requests"
	// Resolver is the chain of a container's Table that translates queries to Docker's DNS address.
	Resolver = "dns"
)

// LinkTable returns the name of the table for a container's interface in a connected network.
func LinkTable(ifname string) string { return linkTablePrefix + ifname }

// Earlier releases wrote these tables on the host, and also Table in the family inet.
const (
	FormerNetworks  = "stellar-networks"
	FormerIngress   = "stellar-ingress"
	FormerSources   = "stellar-sources"
	FormerDNS       = "stellar-dns"
	FormerDocker    = "stellar-docker"
	FormerForward   = "stellar-forward"
	FormerReplies   = "stellar-replies"
	FormerDiscovery = "stellar-discovery"
)

// FormerTables returns the names of all tables that Table replaces.
func FormerTables() []string {
	return []string{FormerNetworks, FormerIngress, FormerSources, FormerDNS, FormerDocker, FormerForward, FormerReplies, FormerDiscovery}
}

// These are the base chains of Table, in the order in which packets pass them.
const (
	Prerouting     = "prerouting"
	Fragments      = "fragments"
	BeforeDNAT     = "before-dnat"
	DestinationNAT = "destination-nat"
	AfterDNAT      = "after-dnat"

	Input     = "input"
	InputLast = "input-last"

	ForwardFirst = "forward-first"
	Forward      = "forward"
	ForwardLast  = "forward-last"

	OutputFirst     = "output-first"
	OutputBeforeNAT = "output-before-nat"
	OutputNAT       = "output-nat"
	Output          = "output"

	BeforeSNAT  = "before-snat"
	SourceNAT   = "source-nat"
	Postrouting = "postrouting" // In the families ip and ip6, this chain masquerades.
	UplinkOut   = "uplink-out"
)

// These are the regular chains of Table that other packages look for.
const (
	SourceFilter     = "endpoint"
	OpenedUplinks    = "opened-uplinks"
	Clients          = "clients"
	AllowFrom        = "allow-from"
	Isolation        = "isolation"
	DNSNAT           = "dns-nat"
	ReplyMarks       = "reply-marks"
	ForwardedOut     = "forwarded-out"
	ForwardedSources = "forwarded-sources"
)

// IsOwn reports whether Stellar writes or has written a table of this name, on a host or in a container.
func IsOwn(table string) bool {
	return slices.Contains(append(FormerTables(), Table, PortsTable, BlockedTable), table) || strings.HasPrefix(table, linkTablePrefix)
}

// Simulated reports whether `stellar check` and `stellar trace` evaluate the given Stellar chain rule by rule, as they
// do with other programs' chains. If not, the commands infer the chain's verdict from the cluster's state.
func Simulated(table, chain string) bool {
	return table == PortsTable || slices.Contains([]string{OpenedUplinks, Clients, ReplyMarks, ForwardedOut, ForwardedSources, Postrouting}, chain)
}

// CallsSimulated reports whether a base chain may jump to a chain for which Simulated is true.
func CallsSimulated(table, chain string) bool {
	return table == Table && slices.Contains([]string{Forward, BeforeSNAT, SourceNAT}, chain)
}
