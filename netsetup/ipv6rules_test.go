package netsetup

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/testx/nftsave"
)

// withoutCounterpart says why a table, or a rule with this comment, exists for IPv4 alone. The reason for
// a rule also covers the chains to which only such rules lead.
var withoutCounterpart = map[string]string{
	"arp stellar":                                    "containers' neighbour discovery is dropped",
	"check sources against allow-from":               "chain prerouting drops everything to the prefix",
	"check packets to this node's WireGuard clients": "the clients have no IPv6",
	"limit the foreign interfaces of this node's containers to the metrics": "chain prerouting drops everything to the prefix",
	"limit managed bridges to the metrics":                                  "the managed bridges have no IPv6",
	"drop unencrypted packets from peers that must use the tunnel":          "chain prerouting drops everything from the prefix",
	"drop forged sources in this node's subnet":                             "chain prerouting drops everything from the prefix",
	"translate DNS queries to the gateway":                                  "the server has no IPv6 address",
	"protect the DNS server's port":                                         "the server has no IPv6 address",
	"redirect DNS queries to the server's port":                             "the server has no IPv6 address",
	"give DNS answers the source port 53":                                   "the server has no IPv6 address",
	"pass queries to Stellar's DNS server":                                  "the server has no IPv6 address",
	"keep other programs from redirecting internal networks' queries":       "the server has no IPv6 address",
	"check the traffic of Docker's bridges":                                 "the managed bridges have no IPv6",
	"translate the sources on managed bridges":                              "the managed bridges have no IPv6",
	"pass multicast inside managed bridges":                                 "the managed bridges have no IPv6",
	"keep managed bridges from other nodes' agents":                         "the managed bridges have no IPv6",
	"check packets that are neither from nor to containers":                 "it depends on which interfaces forward IPv6",
	"drop traffic that the host did not forward before Stellar":             "it depends on which interfaces forward IPv6",
	"bridge stellar-ports":                                                  "all IPv6 goes through the host",
	"drop packets that would bypass the tunnel":                             "chain uplink-out drops everything to the prefix",
	"accept IPv4 other than UDP with the container's own source":            "one IPv6 rule covers all protocols",
	"accept UDP with the container's own source, unless from a DHCP server": "DHCPv6 needs multicast and link-local addresses",
	"accept UDP with the container's own source, unless to a DHCP client":   "DHCPv6 needs multicast and link-local addresses",
	"accept later UDP fragments with the container's own source":            "no rule before reassembly reads a port",
	"accept ARP with the container's own addresses":                         "containers' neighbour discovery is dropped",
	"give the host's DNS queries a source in the container's network":       "a container's fixed address, which others name as their resolver, is IPv4",
	"skip queries to a DNS server of the host":                              "they have IPv4 addresses",
	"skip other machines' packets to 127.0.0.1":                             "the kernel takes no packet for ::1 from a link",
	"use the gateway as the source in place of 127.0.0.1":                   "::1 is not translated",
	"translate ports for private clients in 10.0.0.0/8":                     "fc00::/7 takes its place",
	"translate ports for private clients in 172.16.0.0/12":                  "fc00::/7 takes its place",
	"translate ports for private clients in 192.168.0.0/16":                 "fc00::/7 takes its place",
	"translate ports for private clients in 100.64.0.0/10":                  "fc00::/7 takes its place",
	"translate ports for private clients in 169.254.0.0/16":                 "fc00::/7 takes its place",
	"label connections to 192.0.2.1":                                        "IPv6 has the host's IPv6 source rules",
	"set the routing mark on requests with label 103":                       "IPv6 has the host's IPv6 source rules",
	"set the routing mark on replies with label 103":                        "IPv6 has the host's IPv6 source rules",
	"remove the routing mark of label 103":                                  "IPv6 has the host's IPv6 source rules",
	"drop forwarded requests if another container has the target's address": "forwarded ports serve IPv4 clients only",
	"check forwarded ports and transit addresses":                           "forwarded ports serve IPv4 clients only",
	"remove the mark from connections to forwarded ports":                   "forwarded ports serve IPv4 clients only",
	"check the host's requests to forwarded ports":                          "forwarded ports serve IPv4 clients only",
	"check the outgoing packets of forwarded ports":                         "forwarded ports serve IPv4 clients only",
	"translate the sources of forwarded ports' clients":                     "forwarded ports serve IPv4 clients only",
	"translate connections to forwarded ports":                              "forwarded ports serve IPv4 clients only",
	"translate the host's connections to forwarded ports":                   "forwarded ports serve IPv4 clients only",
	"check connections to this node's forwarded ports":                      "forwarded ports serve IPv4 clients only",
	"check requests to forwarded ports at 127.0.0.1":                        "forwarded ports serve IPv4 clients only",
	"restore the destination 127.0.0.1 in replies of forwarded ports":       "forwarded ports serve IPv4 clients only",
}

var (
	listedTable = regexp.MustCompile(`(?ms)^table (\w+) (stellar\S*) \{$(.*?)^\}$`)
	listedChain = regexp.MustCompile(`(?ms)^\tchain (\S+) \{$.*?^\t\}$`)
	listedRule  = regexp.MustCompile(`(?m)^\s*(.*) comment "(.*)"$`)
	readsIPv4   = regexp.MustCompile(`\b(ip|arp|icmp) |nfproto ipv4|protocol ip\b`)
)

// TestIPv6Counterparts: on a host that uses every table, each table and rule has an IPv6 counterpart or
// a stated reason. Switching off leaves what there was before.
func TestIPv6Counterparts(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		h := newSavedHost(t, func(c *Config) { mode(c); c.ProbePort = 9641 })
		h.host.Run(t, "sh", "-ec", "ip route add default via 192.0.2.254 table 7; ip rule add from 192.0.2.1 lookup 7")
		h.ensure()
		before := h.tables()
		h.switchIPv6(prefixA)
		if unused := h.n.filters.keeper.Unwritten(); !slices.Equal(unused, []string{layout.BlockedTable}) {
			t.Errorf("this test's host must use every table, and lacks %v", unused)
		}
		tables := map[string]string{}
		for _, m := range listedTable.FindAllStringSubmatch(nftsave.Save(t, h.host), -1) {
			tables[m[1]+" "+m[2]] = m[3]
		}
		for name, body := range tables {
			family, table, _ := strings.Cut(name, " ")
			if family == "ip6" || withoutCounterpart[name] != "" {
				continue
			}
			body = listedChain.ReplaceAllStringFunc(body, func(chain string) string {
				header, _, _ := strings.Cut(chain, "\n")
				// If a regular chain has no counterpart, then neither has any rule that jumps to it.
				if isRegular := !strings.Contains(chain, " hook "); family == "ip" && isRegular && !strings.Contains(tables["ip6 "+table], header) {
					return ""
				}
				return chain
			})
			for _, rule := range listedRule.FindAllStringSubmatch(body, -1) {
				counterpart, comment := tables["ip6 "+table], rule[2]
				if family != "ip" {
					counterpart, comment = body, comment+rules.IPv6Comment
				}
				needed := family == "ip" || readsIPv4.MatchString(rule[1]) && !strings.HasSuffix(rule[2], rules.IPv6Comment) && rule[2] != "drop frames of other protocols"
				if needed && withoutCounterpart[rule[2]] == "" && !strings.Contains(counterpart, `comment "`+comment+`"`) {
					t.Errorf("table %s: rule %q has no IPv6 counterpart, and withoutCounterpart has no reason", name, rule[2])
				}
			}
		}
		if err := nftsave.RoundTrip(t, h.host); err != nil {
			t.Error(err)
		}
		h.switchIPv6(ula.Prefix{})
		if err := h.hasTables(before); err != nil {
			t.Error(err)
		}
	})
}
