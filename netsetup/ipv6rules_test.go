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
	"arp stellar":                              "containers' neighbour discovery is dropped",
	"allow-from":                               "chain prerouting drops everything to the prefix",
	"from this peer by the tunnel only":        "chain prerouting drops everything from the prefix",
	"DNS at the gateway":                       "the server has no IPv6 address",
	"DNS answers":                              "the server has no IPv6 address",
	"forwarded ports":                          "they serve IPv4 clients only",
	"to a forwarded port's reassigned address": "forwarded ports serve IPv4 clients only",
	"Docker's bridges":                         "the managed bridges have no IPv6",
	"neither from nor to containers":           "it depends on which interfaces forward IPv6",
	"multicast inside Docker's bridges":        "they have no IPv6",
	"from Docker's bridges":                    "they have no IPv6",
	"bridge stellar-ports":                     "all IPv6 goes through the host",
	"by the tunnel or not at all":              "chain uplink-out drops everything to the prefix",
	"IPv4 that speaks for itself":              `"the endpoint's own source" covers all protocols`,
	"UDP, but no DHCP server":                  "DHCPv6 needs multicast and link-local addresses",
	"UDP, but to no DHCP client":               "DHCPv6 needs multicast and link-local addresses",
	"later fragments of UDP":                   "no rule before reassembly reads a port",
	"ARP that speaks for itself":               "containers' neighbour discovery is dropped",
	"Stellar's DNS":                            "the server has no IPv6 address",
	"nobody redirects Stellar's DNS":           "the server has no IPv6 address",
	"the host's queries to containers":         "a container's fixed address, which others name as their resolver, is IPv4",
	"a local resolver":                         "they have IPv4 addresses",
	"127.0.0.1 is for the host alone":          "the kernel takes no packet for ::1 from a link",
	"from 127.0.0.1 to containers":             "::1 is not translated",
	"forward only to containers":               "it depends on which interfaces forward IPv6",
	"private ports, from 10.0.0.0/8":           "fc00::/7 takes its place",
	"private ports, from 172.16.0.0/12":        "fc00::/7 takes its place",
	"private ports, from 192.168.0.0/16":       "fc00::/7 takes its place",
	"private ports, from 100.64.0.0/10":        "fc00::/7 takes its place",
	"private ports, from 169.254.0.0/16":       "fc00::/7 takes its place",
	"called at 192.0.2.1":                      "IPv6 has the host's IPv6 source rules",
	"requests with label 103":                  "IPv6 has the host's IPv6 source rules",
	"replies with label 103":                   "IPv6 has the host's IPv6 source rules",
	"routed with label 103":                    "IPv6 has the host's IPv6 source rules",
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
				needed := family == "ip" || readsIPv4.MatchString(rule[1]) && !strings.HasSuffix(rule[2], rules.IPv6Comment) && rule[2] != "neither IPv4 nor ARP"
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
