package netsetup

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

const (
	// forwardComment marks our rules in the chains of others.
	forwardComment = "stellar"
	// forwardChain accepts what is forwarded from and to containers.
	forwardChain = layout.IptablesForward
	// localChain accepts packets to our links. forwardChain sends those from our links there, so
	// that the number of rules is linear in the number of networks.
	localChain = layout.IptablesLocal
	// dnsChain accepts containers' and WireGuard clients' queries to their node's DNS server.
	dnsChain = layout.IptablesDNS
	// dockerChain exempts Docker's bridges in networks from Docker's rules, in the tables filter and raw.
	dockerChain     = layout.IptablesDocker
	chainPrerouting = "PREROUTING"
	chainForward    = "FORWARD"
	chainHostInput  = "INPUT"
	chainDocker     = "DOCKER-USER"
)

// The exception for iptables: where FORWARD or INPUT denies by default, by its policy or by a last
// rule, our packets must be accepted there, for an accept in a table of our own does not outweigh a
// drop in another one.
//
// One rule of iptables cannot say "to or from containers": its matches are all and-ed. So one rule,
// commented `stellar`, jumps to a chain with the accepting rules. It stands behind the user's own
// rules and before the default; see position. For FORWARD it is in DOCKER-USER, where Docker leaves
// its user's rules alone, if that chain is in use. See forwardCallers for the second jump that some hosts need.

// exception has the rules of our chains, as iptables lists them. All but forwardChain exist only
// while they have rules.
type exception noderules.Exception

func (e exception) equal(o exception) bool {
	return reflect.DeepEqual(e, o)
}

// ruleset is what `iptables -S` lists.
type ruleset struct {
	policy map[string]string   // of built-in chains
	chains map[string][]string // all chains; rules as listed, without "-A CHAIN "
}

// parseRuleset reads the output of `iptables -S`.
func parseRuleset(out string) ruleset {
	r := ruleset{policy: make(map[string]string), chains: make(map[string][]string)}
	for line := range strings.Lines(out) {
		op, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, rest, _ := strings.Cut(rest, " ")
		switch op {
		case "-P":
			r.policy[name], r.chains[name] = rest, nil
		case "-N":
			r.chains[name] = nil
		case "-A":
			r.chains[name] = append(r.chains[name], rest)
		}
	}
	return r
}

// clone returns a copy that planJumps may update.
func (r ruleset) clone() ruleset {
	chains := make(map[string][]string, len(r.chains))
	for name, rules := range r.chains {
		chains[name] = slices.Clone(rules)
	}
	return ruleset{policy: r.policy, chains: chains}
}

// jumpTo returns the rule that leads to one of our chains, as iptables lists it.
func jumpTo(chain string) string { return "-m comment --comment " + forwardComment + " -j " + chain }

// isJumpTo also knows the rule without its comment, which it loses in `nft list ruleset`.
func isJumpTo(chain, rule string) bool { return rule == jumpTo(chain) || rule == "-j "+chain }

// forwardCallers returns the chains that must jump to an exception for forwarded packets.
//
// The user's rules can RETURN a packet from DOCKER-USER before it reaches our jump, as ufw-docker's rules do for all
// private sources. Our jump cannot move ahead of them, because it would override the user's DROP rules. So a second
// jump follows in FORWARD. The first jump stays: dockerd never moves it, whereas dockerd inserts its own rules ahead of the second.
func (r ruleset) forwardCallers() []string {
	switch {
	case dockerUserIndex(r.chains[chainForward]) < 0:
		return []string{chainForward}
	case r.returnsEarly(chainDocker):
		return []string{chainDocker, chainForward}
	}
	return []string{chainDocker}
}

// dockerUserIndex returns the index of the jump to DOCKER-USER, or -1.
func dockerUserIndex(rules []string) int {
	return slices.IndexFunc(rules, func(rule string) bool { return strings.HasSuffix(rule, "-j "+chainDocker) })
}

// planForward returns the input for `iptables-restore --noflush` that makes the
// exception what it must be, "" when nothing is to be done. Pure. With none it
// removes the exception whatever the policy is.
func planForward(r ruleset, e exception, none bool) string {
	r = r.clone()
	var forwardFrom, dnsFrom, dockerFrom []string
	if !none && r.deniesByDefault(chainForward) {
		forwardFrom = r.forwardCallers()
	}
	if !none && len(e.DNS) > 0 && r.deniesByDefault(chainHostInput) {
		dnsFrom = []string{chainHostInput}
	}
	if !none && len(e.Docker) > 0 { // Docker drops packets whatever the policy is
		dockerFrom = r.forwardCallers()
	}
	jumps := slices.Concat(r.planJumps(forwardFrom, forwardChain), r.planJumps(dnsFrom, dnsChain), r.planJumps(dockerFrom, dockerChain))
	return r.plan("filter", jumps,
		ownChain{forwardChain, e.Forward, forwardFrom != nil}, ownChain{localChain, e.Local, forwardFrom != nil && len(e.Local) > 0},
		ownChain{dnsChain, e.DNS, dnsFrom != nil}, ownChain{dockerChain, e.Docker, dockerFrom != nil})
}

// planRaw is planForward for the table raw, in which Docker drops all routed packets for a container's address
// since version 28. Docker appends its rules, so ours stays before them.
func planRaw(r ruleset, accept []string) string {
	r = r.clone()
	var jumps []string
	if len(accept) == 0 {
		jumps = r.planJumps(nil, dockerChain)
	} else if !slices.Contains(r.chains[chainPrerouting], jumpTo(dockerChain)) {
		jumps = append(r.planJumps(nil, dockerChain), "-I "+chainPrerouting+" 1 "+jumpTo(dockerChain))
	}
	return r.plan("raw", jumps, ownChain{dockerChain, accept, len(accept) > 0})
}

// ownChain is one of our chains as it must be.
type ownChain struct {
	name   string
	rules  []string
	needed bool
}

// plan returns the input for iptables-restore that writes or deletes the chains, and has the commands about their jumps.
func (r ruleset) plan(table string, jumps []string, chains ...ownChain) string {
	var declare, add, remove []string
	for _, chain := range chains {
		switch have, exists := r.chains[chain.name]; {
		case !chain.needed && exists:
			remove = append(remove, "-F "+chain.name, "-X "+chain.name)
		case chain.needed && (!exists || !slices.Equal(have, chain.rules)):
			declare = append(declare, ":"+chain.name+" - [0:0]")
			for _, rule := range chain.rules {
				add = append(add, "-A "+chain.name+" "+rule)
			}
		}
	}
	lines := slices.Concat(declare, add, jumps, remove)
	if len(lines) == 0 {
		return ""
	}
	return "*" + table + "\n" + strings.Join(lines, "\n") + "\nCOMMIT\n"
}

// jumpRange returns the indexes from first up to limit, between which a jump to one of our chains is effective among the
// rules. It follows the jump to DOCKER-USER, so that the user's rules come first. A jump to dockerChain also precedes
// Docker's own chains. A dockerd that restores running containers may write its rules without DOCKER-USER.
func (r ruleset) jumpRange(to string, rules []string) (first, limit int) {
	first, limit = dockerUserIndex(rules)+1, r.end(rules)
	toDocker := slices.IndexFunc(rules[first:], func(rule string) bool { return strings.HasPrefix(rule, "-j DOCKER-") })
	if to == dockerChain && toDocker >= 0 {
		limit = min(limit, first+toDocker)
	}
	return min(first, limit), limit
}

// planJumps returns the commands after which each of the callers has exactly one effective jump to the chain to, and
// no other chain has any. It updates r.chains, because the indexes of later commands depend on these commands.
func (r ruleset) planJumps(callers []string, to string) (commands []string) {
	isJump := func(rule string) bool { return isJumpTo(to, rule) }
	for _, chain := range slices.Sorted(maps.Keys(r.chains)) {
		rules, needed := r.chains[chain], slices.Contains(callers, chain)
		first, limit := r.jumpRange(to, rules)
		jumps := slices.DeleteFunc(slices.Clone(rules), func(rule string) bool { return !isJump(rule) })
		if needed && len(jumps) == 1 && slices.Contains(rules[first:limit], jumpTo(to)) {
			continue
		}
		for _, rule := range jumps {
			commands = append(commands, fmt.Sprintf("-D %s %s", chain, rule))
		}
		r.chains[chain] = slices.DeleteFunc(rules, isJump)
	}
	for _, chain := range callers {
		rules := r.chains[chain]
		if slices.ContainsFunc(rules, isJump) {
			continue
		}
		first, limit := r.jumpRange(to, rules)
		i := max(first, min(r.position(rules), limit))
		if i < len(rules) {
			commands = append(commands, fmt.Sprintf("-I %s %d %s", chain, i+1, jumpTo(to)))
		} else {
			commands = append(commands, fmt.Sprintf("-A %s %s", chain, jumpTo(to)))
		}
		r.chains[chain] = slices.Insert(rules, i, jumpTo(to))
	}
	return commands
}
