// Package layout names Stellar's tables and chains, and lists its packet marks and conntrack labels (marks.go). The
// agent and the CLI use the names to recognise Stellar's rules among other programs' rules. The package is separate from
// noderules, because noderules depends on packages that read the host's firewall. Read layout.go first.
package layout

import (
	"slices"
	"strings"
)

// These are the names of the tables.
const (
	// Table is the name of the tables that hold a node's ruleset. There is one table per family: ip, ip6, arp and
	// bridge. A downgrade leaves none of their rules behind, because every release replaces these tables at startup.
	Table = "stellar"
	// PortsTable is the name of the tables that hold the rules for published ports. The exported API promises this name
	// to other programs, so these rules cannot move into Table.
	PortsTable = "stellar-ports"
	// BlockedTable is the name of an ip6 table that drops all IPv6 packets forwarded to containers. Stellar installs it
	// to keep the containers protected if the kernel refuses one of the regular IPv6 rules.
	BlockedTable = "stellar-blocked"
	// ExitTable is the name of the ip, ip6 and bridge tables that keep the networks with an exit off the node's uplinks.
	// The agent restores them at its start, before it can write Table.
	ExitTable = "stellar-exit"
)

// These are the names of tables and chains that Stellar creates in a container's network namespace.
const (
	// DNSRelayTable is the name of the table that sends the queries of Docker's containers to Stellar's DNS server.
	DNSRelayTable   = "stellar-dns"
	linkTablePrefix = "stellar-link-"
	// GuestExitTable is the name of the ip and ip6 tables that keep a container from bypassing its network's exit.
	GuestExitTable = "stellar-exit-guest"
	// LinkRequests is the chain of a LinkTable that translates incoming requests.
	LinkRequests = "requests"
	// Resolver is the name of a NAT chain in a container's Table. When the container queries Docker's DNS address, the
	// chain redirects the query to another server.
	Resolver = "dns"
)

// LinkTable returns the name of the table for a container's interface in a connected network.
func LinkTable(ifname string) string { return linkTablePrefix + ifname }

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

// These are the chains that Stellar adds to the tables of iptables.
const (
	// IptablesForward accepts the packets that the host forwards from and to containers.
	IptablesForward = "STELLAR"
	// IptablesLocal accepts packets to containers. IptablesForward jumps there for the packets from containers.
	IptablesLocal = "STELLAR-LOCAL"
	// IptablesDNS accepts the queries of containers and WireGuard clients to their node's DNS server.
	IptablesDNS = "STELLAR-DNS"
	// IptablesDocker exempts packets from Docker's rules, in the tables filter and raw.
	IptablesDocker = "STELLAR-DOCKER"
)

// IsOwn reports whether Stellar writes a table of this name, on a host or in a container.
func IsOwn(table string) bool {
	return slices.Contains([]string{Table, PortsTable, BlockedTable, ExitTable, GuestExitTable, DNSRelayTable}, table) || strings.HasPrefix(table, linkTablePrefix)
}

// Simulated reports whether `stellar check` and `stellar trace` evaluate the given Stellar chain rule by rule, as they
// do with other programs' chains. If not, the commands infer the chain's verdict from the cluster's state.
func Simulated(table, chain string) bool {
	simulated := []string{OpenedUplinks, Clients, ReplyMarks, ForwardedOut, ForwardedSources, Postrouting}
	return table == PortsTable || table == Table && slices.Contains(simulated, chain)
}

// CallsSimulated reports whether the given chain is a base chain that may jump to a simulated chain. A chain is
// simulated if `stellar check` and `stellar trace` evaluate it rule by rule. These commands follow such jumps, and
// ignore the base chain's other rules.
func CallsSimulated(table, chain string) bool {
	return table == Table && slices.Contains([]string{Forward, BeforeSNAT, SourceNAT}, chain)
}
