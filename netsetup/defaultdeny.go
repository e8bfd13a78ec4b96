package netsetup

import (
	"regexp"
	"slices"
	"strings"
)

// ruleParts parses a rule in the format of `iptables -S`. Group 1 captures the match options, excluding a trailing
// comment. Group 2 captures the target.
var ruleParts = regexp.MustCompile(`^(.*?)(?:-m comment --comment (?:"(?:[^"\\]|\\.)*"|\S+) )?-[jg] (\S+)`)

// targetOf returns a rule's target, or "" if the rule has none. The always result is true if the rule matches every
// packet.
func targetOf(rule string) (target string, always bool) {
	m := ruleParts.FindStringSubmatch(rule)
	if m == nil {
		return "", false
	}
	return m[2], m[1] == ""
}

// deniesByDefault reports whether a built-in chain drops or rejects what no rule has accepted.
func (r ruleset) deniesByDefault(chain string) bool {
	return r.policy[chain] == "DROP" || slices.ContainsFunc(r.chains[chain], r.deniesAll)
}

// deniesAll reports whether a rule is a catch-all that drops or rejects every packet. It follows jumps to other chains,
// because ufw implements `default reject` with a jump.
//
// Stellar inserts its accept rules before the catch-all, and must not override the user's specific deny rules. A jump
// therefore does not count if the target chain has such rules ahead of its own catch-all.
func (r ruleset) deniesAll(rule string) bool {
	target, always := targetOf(rule)
	if !always || target == "DROP" || target == "REJECT" {
		return always
	}
	for _, inner := range r.chains[target] { // iptables refuses loops
		if t, _ := targetOf(inner); t != "" && t != "ACCEPT" && !isLog(t) {
			return r.deniesAll(inner)
		}
	}
	return false
}

func isLog(target string) bool { return target == "LOG" || target == "NFLOG" }

// end returns the index of the first rule that returns or denies all packets, or len(rules) if there is none.
func (r ruleset) end(rules []string) int {
	if i := slices.IndexFunc(rules, func(rule string) bool { return rule == "-j RETURN" || r.deniesAll(rule) }); i >= 0 {
		return i
	}
	return len(rules)
}

// returnsEarly reports whether a rule before the end of a chain can send a packet back to the calling chain.
func (r ruleset) returnsEarly(chain string) bool {
	rules := r.chains[chain]
	return slices.ContainsFunc(rules[:r.end(rules)], func(rule string) bool {
		target, _ := targetOf(rule)
		return target == "RETURN" || strings.HasSuffix(rule, "-g "+target)
	})
}

// position returns the index at which to insert Stellar's exception. That is after the user's rules, but before the
// final deny rule and the rules that log denied packets.
func (r ruleset) position(rules []string) int {
	at := r.end(rules)
	for i, rule := range slices.Backward(rules[:at]) {
		logs, denies := r.effects(rule)
		if denies {
			break
		}
		if logs {
			at = i
		}
	}
	return at
}

// effects reports what a rule may do to a packet, following jumps to other chains. The logs result is true if the
// packet may be logged. The denies result is true if the packet may reach a target that neither logs nor accepts it.
func (r ruleset) effects(rule string) (logs, denies bool) {
	target, _ := targetOf(rule)
	inner, isChain := r.chains[target]
	if !isChain {
		return isLog(target), target != "" && target != "ACCEPT" && !isLog(target)
	}
	for _, rule := range inner {
		l, d := r.effects(rule)
		logs, denies = logs || l, denies || d
	}
	return logs, denies
}
