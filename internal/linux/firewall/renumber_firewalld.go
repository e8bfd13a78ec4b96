package firewall

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// firewalldRichChain matches the names of the chains that hold firewalld's rich rules. It captures three groups:
// "policy_" if the chain belongs to a policy, the name of the zone or policy, and the stage (pre, deny, allow or post).
var firewalldRichChain = regexp.MustCompile(`^(?:filter_)?(?:(?:IN|FWD|OUT)_(policy_)|IN_)(.+)_(pre|deny|allow|post)$`)

// firewalldForwardChain matches the names of firewalld's per-zone forwarding chains. In these chains firewalld
// generates rules that accept traffic to the zone's own source addresses and interfaces.
var firewalldForwardChain = regexp.MustCompile(`^(filter_)?FWD_.+_allow$`)

// isFirewalldDispatch reports whether firewalld uses the chain to send packets to their zones and policies.
func isFirewalldDispatch(c *Chain) bool {
	return strings.Contains(c.Name, "_ZONES") || strings.Contains(c.Name, "_POLICIES")
}

// firewalldSourceZone returns ZONE for a rule that means "send packets from this source address to ZONE". It returns ""
// for other rules.
//
// firewalld repeats such a rule in several chains. Only the input filter counts, so that each source is reported once.
func firewalldSourceZone(r Rule) string {
	zone, isInput := strings.CutPrefix(strings.TrimPrefix(r.verdict.target, "filter_"), "IN_")
	bySource := slices.ContainsFunc(r.matches, func(m match) bool { return m.key == sides[0].address })
	if !isInput || !bySource || strings.HasPrefix(zone, "policy_") {
		return ""
	}
	return zone
}

// firewalldCommands returns the firewall-cmd commands that apply the update, or nil if it cannot generate equivalent
// rules.
func (u *update) firewalldCommands() []string {
	// Suggest no command if the new rule needs an exact priority. That is the case if the outdated rich rule has a
	// priority and the order of the rules matters. The right value is unknown, because the kernel's ruleset does not
	// show firewalld's priorities.
	hasPriority := strings.HasSuffix(u.chain.Name, "_pre") || strings.HasSuffix(u.chain.Name, "_post")
	orderMatters := u.mustPrecede || u.lastConflict >= 0
	needsExactPriority := hasPriority && orderMatters
	if len(u.exemptions) > 0 || needsExactPriority {
		return nil
	}
	rule := u.chain.Rules[u.index]
	var changes []string
	for _, substitutions := range u.copies {
		var options string
		if isFirewalldDispatch(u.chain) {
			options = fmt.Sprintf("--zone=%s --add-source=%s", firewalldSourceZone(rule), substitutions[0].address)
		} else {
			options = richRuleOptions(u.chain, rule, substitutions)
		}
		if options == "" {
			return nil
		}
		changes = append(changes, options)
	}
	return firewalldNow(changes...)
}

// richRuleOptions returns the firewall-cmd options that add a copy of the rich rule r, with the substitutions applied.
// It returns "" if r matches on anything besides addresses, a protocol and a port.
func richRuleOptions(c *Chain, r Rule, substitutions []substitution) string {
	fields := map[string]string{}
	for _, m := range r.matches {
		isImplied := m.key == "ct state" || m.key == "nfproto"
		if isImplied {
			continue
		}
		if m.negate || len(m.values) != 1 || strings.HasPrefix(m.values[0].word, "@") {
			return ""
		}
		switch v := m.values[0]; m.key {
		case sides[0].address, sides[1].address:
			fields[m.key] = cmp.Or(v.block, single(v.lo)).String()
		case "l4proto":
			fields["protocol"] = v.word
		case "tcp dport", "udp dport":
			fields["protocol"], fields["port"] = strings.TrimSuffix(m.key, " dport"), v.word
		case "th dport":
			fields["port"] = v.word
		default:
			return ""
		}
	}
	if !slices.Contains([]string{"accept", "drop", "reject"}, r.verdict.kind) {
		return ""
	}
	for _, s := range substitutions {
		fields[s.side.address] = s.address.String()
	}
	name := firewalldRichChain.FindStringSubmatch(c.Name)
	isPolicy, owner, stage := name[1] != "", name[2], name[3]
	var w words
	w.add(isPolicy, "--policy=%s", owner)
	w.add(!isPolicy, "--zone=%s", owner)
	w.add(true, "--add-rich-rule='rule")
	w.add(stage == "pre", "priority=-1")
	w.add(stage == "post", "priority=1")
	w.add(true, "family=ipv4")
	w.add(fields[sides[0].address] != "", "source address=%s", fields[sides[0].address])
	w.add(fields[sides[1].address] != "", "destination address=%s", fields[sides[1].address])
	w.add(fields["port"] != "", "port port=%s protocol=%s", fields["port"], fields["protocol"])
	w.add(fields["port"] == "" && fields["protocol"] != "", "protocol value=%s", fields["protocol"])
	return append(w, r.verdict.kind+"'").String()
}
