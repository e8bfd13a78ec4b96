package netsetup

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// forwardComment marks our rules in the chains of others.
	forwardComment = "stellar"
	// forwardChain accepts what is forwarded from and to containers.
	forwardChain = "STELLAR"
	// localChain accepts packets to our links. forwardChain sends those from our links there, so
	// that the number of rules is linear in the number of networks.
	localChain = "STELLAR-LOCAL"
	// dnsChain accepts containers' and WireGuard clients' queries to their node's DNS server.
	dnsChain = "STELLAR-DNS"
	// dockerChain exempts Docker's bridges in networks from Docker's rules, in the tables filter and raw.
	dockerChain     = "STELLAR-DOCKER"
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
// its user's rules alone, if that chain is in use.

// exception has the rules of our chains, as iptables lists them. All but forwardChain exist only
// while they have rules.
type exception struct{ forward, local, dns, docker, raw []string }

func (e exception) equal(o exception) bool {
	return slices.Equal(e.forward, o.forward) && slices.Equal(e.local, o.local) && slices.Equal(e.dns, o.dns) && slices.Equal(e.raw, o.raw)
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

// jumpTo returns the rule that leads to one of our chains, as iptables lists it.
func jumpTo(chain string) string { return "-m comment --comment " + forwardComment + " -j " + chain }

// isJumpTo also knows the rule without its comment, which it loses in `nft list ruleset`.
func isJumpTo(chain, rule string) bool { return rule == jumpTo(chain) || rule == "-j "+chain }

// forwardFrom returns the chain that must jump to forwardChain, "" for none.
func (r ruleset) forwardFrom() string {
	if !r.deniesByDefault(chainForward) {
		return ""
	}
	return r.beforeDocker()
}

// beforeDocker returns the chain for rules that have to come before Docker's.
func (r ruleset) beforeDocker() string {
	if slices.ContainsFunc(r.chains[chainForward], func(rule string) bool { return strings.HasSuffix(rule, "-j "+chainDocker) }) {
		return chainDocker
	}
	return chainForward
}

// planForward returns the input for `iptables-restore --noflush` that makes the
// exception what it must be, "" when nothing is to be done. Pure. With none it
// removes the exception whatever the policy is.
func planForward(r ruleset, e exception, none bool) string {
	var forwardFrom, dnsFrom, dockerFrom string
	if !none {
		forwardFrom = r.forwardFrom()
	}
	if !none && len(e.dns) > 0 && r.deniesByDefault(chainHostInput) {
		dnsFrom = chainHostInput
	}
	if !none && len(e.docker) > 0 { // Docker drops packets whatever the policy is
		dockerFrom = r.beforeDocker()
	}
	return r.plan("filter", slices.Concat(r.planJump(forwardFrom, forwardChain), r.planJump(dnsFrom, dnsChain), r.planJump(dockerFrom, dockerChain)),
		ownChain{forwardChain, e.forward, forwardFrom != ""}, ownChain{localChain, e.local, forwardFrom != "" && len(e.local) > 0},
		ownChain{dnsChain, e.dns, dnsFrom != ""}, ownChain{dockerChain, e.docker, dockerFrom != ""})
}

// planRaw is planForward for the table raw, in which Docker drops all routed packets for a container's address
// since version 28. Docker appends its rules, so ours stays before them.
func planRaw(r ruleset, accept []string) string {
	var jumps []string
	if len(accept) == 0 {
		jumps = r.planJump("", dockerChain)
	} else if !slices.Contains(r.chains[chainPrerouting], jumpTo(dockerChain)) {
		jumps = append(r.planJump("", dockerChain), "-I "+chainPrerouting+" 1 "+jumpTo(dockerChain))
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

// dockerRulesFrom returns the index of the first of Docker's rules that a jump to one of our chains has to precede, else the
// number of rules. A dockerd that restores running containers may write its rules without DOCKER-USER.
func dockerRulesFrom(to string, rules []string) int {
	i := slices.IndexFunc(rules, func(rule string) bool { return strings.HasPrefix(rule, "-j DOCKER-") })
	if to != dockerChain || i < 0 {
		return len(rules)
	}
	return i
}

// planJump returns the commands after which exactly one rule jumps to the chain to, and packets reach
// it. If from is "", none does.
func (r ruleset) planJump(from, to string) (commands []string) {
	placed := from == ""
	for _, chain := range slices.Sorted(maps.Keys(r.chains)) {
		rules := r.chains[chain]
		for i, rule := range rules {
			switch {
			case !isJumpTo(to, rule):
			case rule == jumpTo(to) && chain == from && !placed && i < min(r.end(rules), dockerRulesFrom(to, rules)):
				placed = true
			default:
				commands = append(commands, fmt.Sprintf("-D %s %s", chain, rule))
			}
		}
	}
	if placed {
		return commands
	}
	rest := slices.DeleteFunc(slices.Clone(r.chains[from]), func(rule string) bool { return isJumpTo(to, rule) })
	if i := min(r.position(rest), dockerRulesFrom(to, rest)); i < len(rest) {
		return append(commands, fmt.Sprintf("-I %s %d %s", from, i+1, jumpTo(to)))
	}
	return append(commands, fmt.Sprintf("-A %s %s", from, jumpTo(to)))
}
