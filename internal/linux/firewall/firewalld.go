package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// The zone and the outgoing policy have the names of the manual's recipe.
const (
	containersZone = "containers"
	policyOut      = "containers-out"
	policyIn       = "containers-in"
)

const firewalldPermanent = "firewall-cmd --permanent "

// zoneChain matches the input chains of a firewalld zone or policy in both backends, and captures the zone's name.
var zoneChain = regexp.MustCompile(`^(?:filter_)?IN_(.+?)(?:_pre|_log|_deny|_allow|_post)?$`)

// zoneOf returns the firewalld zone to which an input chain belongs, or "".
//
// The chain that drops a packet need not belong to its zone: firewalld 2 rejects after the zone's chain has returned.
func zoneOf(c *Chain) string {
	match := zoneChain.FindStringSubmatch(c.Name)
	if match == nil || strings.HasPrefix(match[1], "policy_") {
		return ""
	}
	return match[1]
}

// firewalldNow returns the commands that apply each list of options to both the permanent and the running configuration. A
// reload would delete what exists only at run time, such as fail2ban's bans.
func firewalldNow(options ...string) []string {
	var permanent, running []string
	for _, o := range options {
		permanent, running = append(permanent, firewalldPermanent+o), append(running, "firewall-cmd "+o)
	}
	return append(permanent, running...)
}

// firewalldInput returns the options of firewall-cmd that add an exception for packets to the host.
func (d dropRule) firewalldInput(e exception, src string) string {
	var w words
	w.add(d.zone != "", "--zone=%s", d.zone)
	if !e.everySource || d.richRulePriority() != 0 {
		return append(w, d.richRule(e, src)).String()
	}
	for _, protocol := range []string{"tcp", "udp"} {
		w.add(e.bothProtocols || e.protocol == protocol, "--add-port=%s/%s", e.translatedPorts().format("-"), protocol)
	}
	return w.String()
}

// richRulePriority returns the priority that puts a rich rule before the dropping rule, or 0 if the default does.
func (d dropRule) richRulePriority() int {
	switch {
	case strings.HasSuffix(d.chain.Name, "_deny"):
		return -1
	case strings.HasSuffix(d.chain.Name, "_pre"): // The chain has the rich rules with a negative priority.
		return -32768
	}
	return 0
}

// richRule formats the exception as an option of firewall-cmd. An empty src matches any source. Interfaces are omitted,
// because rich rules cannot match them.
func (d dropRule) richRule(e exception, src string) string {
	w := words{"--add-rich-rule='rule"}
	w.add(d.richRulePriority() != 0, "priority=%d", d.richRulePriority())
	w.add(!e.ipv6(), "family=ipv4")
	w.add(e.ipv6(), "family=ipv6")
	w.add(src != "", "source address=%s", src)
	w.add(len(e.dst) > 0, "destination address=%s", strings.Join(addresses(e.dst), ""))
	w.add(e.port != 0, "port port=%s protocol=%s", e.translatedPorts().format("-"), e.protocol)
	return append(w, "accept'").String()
}

// firewalldForward returns the commands that add exceptions for forwarded packets.
//
// firewalld 2 applies no policy to a packet whose two interfaces are in no zone, not even a policy from ANY to ANY. So the
// cluster's range becomes the source of a zone, unless it is one already, and the policies refer to that zone.
func (r Ruleset) firewalldForward(d dropRule) cause.Fix {
	var creations, settings []string
	add := func(list *[]string, format string, args ...any) {
		if command := firewalldPermanent + fmt.Sprintf(format, args...); !slices.Contains(*list, command) {
			*list = append(*list, command)
		}
	}
	effect := "the reload deletes the rules that firewalld has only at run time, such as bans"
	var zoneEffect string
	for _, e := range d.exceptions {
		zone := r.zoneOfSource(e.cluster)
		if zone == "" {
			zone = containersZone
			add(&creations, "--new-zone=%s", zone)
			add(&settings, "--zone=%s --add-source=%s", zone, e.cluster)
			add(&settings, "--zone=%s --add-service=dns", zone)
			zoneEffect = "from the cluster's addresses, this host then accepts only DNS, and SSH only if you add it to the zone " + zone
		}
		name, ingress, egress := policyIn, "ANY", zone
		if slices.ContainsFunc(e.src, e.cluster.Overlaps) {
			name, ingress, egress = policyOut, zone, "ANY"
		}
		add(&creations, "--new-policy=%s", name)
		add(&settings, "--policy=%s --add-ingress-zone=%s", name, ingress)
		add(&settings, "--policy=%s --add-egress-zone=%s", name, egress)
		for _, rule := range (dropRule{exceptions: []exception{e}}).formatEach(d.richRule) {
			add(&settings, "--policy=%s %s", name, rule)
		}
	}
	var steps []string
	for _, creation := range creations { // It fails if the zone or the policy exists, so a semicolon follows it.
		steps = append(steps, asRoot(creation))
	}
	steps = append(steps, asRoot(append(settings, "firewall-cmd --reload")...))
	return cause.Fix{Text: strings.Join(steps, "; "), Caveat: cause.Caveat{Effect: zoneEffect}.And(cause.Caveat{Effect: effect})}
}

// zoneOfSource returns the zone that has the whole prefix among its sources, or "".
func (r Ruleset) zoneOfSource(prefix netip.Prefix) (zone string) {
	hasPrefix := func(m match) bool { return strings.HasSuffix(m.key, " saddr") && m.contains(value{block: prefix}) }
	for _, c := range r.Chains {
		if !isFirewalldDispatch(c) {
			continue
		}
		for _, rule := range c.Rules {
			if slices.ContainsFunc(rule.matches, hasPrefix) {
				zone = cmp.Or(zone, zoneOf(&Chain{Name: rule.verdict.target}))
			}
		}
	}
	return zone
}
