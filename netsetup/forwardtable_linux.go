package netsetup

import (
	"context"
	"errors"
	"slices"
	"strings"

	"stellar.io/stellar/internal/linux/rules"
)

// ownChains are the chains that Stellar adds to the tables of iptables.
var ownChains = []string{forwardChain, localChain, dnsChain, dockerChain}

// iptablesTable edits one table of one iptables backend.
type iptablesTable struct {
	*env
	keeper        *rules.Keeper
	backend       *backend
	name          string
	list, restore string // paths of iptables and iptables-restore
}

// edit brings the table up to date. It passes the current rules to plan, and feeds the resulting commands to
// iptables-restore. edit returns those commands, which are empty if the table was already correct.
func (t iptablesTable) edit(ctx context.Context, plan func(ruleset) string) (commands string, err error) {
	out, err := t.run(ctx, "", t.list, "-w", lockWait, "-t", t.name, "-S")
	if err == nil {
		commands = plan(parseRuleset(out))
		return commands, t.apply(ctx, commands)
	}
	if t.backend.name != "nft" {
		return "", err
	}
	commands, nativeErr := t.editNative(ctx, plan)
	if nativeErr != nil {
		return "", errors.Join(err, nativeErr)
	}
	return commands, nil
}

func (t iptablesTable) apply(ctx context.Context, commands string) error {
	if commands == "" {
		return nil
	}
	_, err := t.run(ctx, commands, t.restore, "-w", lockWait, "--noflush")
	return err
}

// editNative edits a table that contains native nftables rules, which iptables-nft cannot parse. For example, Docker's
// rules become native when nft saves and loads them. iptables can still insert rules into such a table, but listing and
// deleting fail. So editNative uses netlink for these two operations.
//
// Moving a jump therefore takes two transactions. Between them, the firewall's default applies to containers' packets.
func (t iptablesTable) editNative(ctx context.Context, plan func(ruleset) string) (commands string, err error) {
	chains, err := t.keeper.Outline(t.backend.family, t.name)
	if err != nil {
		return "", err
	}
	r := outlinedRuleset(chains)
	t.listOwnChains(ctx, r)
	if err := ctx.Err(); err != nil {
		return "", err
	}
	commands = plan(r)
	for _, chain := range chains {
		for _, rule := range chain.Rules {
			text := outlinedRule(rule)
			if !strings.Contains(commands, "\n-D "+chain.Name+" "+text+"\n") {
				continue
			}
			if err := t.keeper.DeleteRule(t.backend.family, t.name, chain.Name, rule.Handle); err != nil {
				return "", err
			}
			r.chains[chain.Name] = slices.DeleteFunc(r.chains[chain.Name], func(other string) bool { return other == text })
		}
	}
	return commands, t.apply(ctx, plan(r)) // The deletions have shifted the rule numbers, so plan again.
}

// listOwnChains reads the complete rules of Stellar's chains into r, replacing the placeholders from outlinedRuleset.
// If iptables cannot list a chain, the placeholders remain. They never equal the desired rules, so that chain will be
// rewritten.
func (t iptablesTable) listOwnChains(ctx context.Context, r ruleset) {
	for _, chain := range ownChains {
		if _, exists := r.chains[chain]; !exists {
			continue
		}
		if out, err := t.run(ctx, "", t.list, "-w", lockWait, "-t", t.name, "-S", chain); err == nil {
			r.chains[chain] = parseRuleset(out).chains[chain]
		}
	}
}

// outlinedRuleset converts chains to the format of `iptables -S`. The placeholder "-m unknown" replaces a rule's matches.
// That is enough to find the position for a jump to Stellar's chains.
func outlinedRuleset(chains []rules.ChainOutline) ruleset {
	r := parseRuleset("")
	for _, chain := range chains {
		if chain.PolicyDrop {
			r.policy[chain.Name] = "DROP"
		}
		var lines []string
		for _, rule := range chain.Rules {
			lines = append(lines, outlinedRule(rule))
		}
		r.chains[chain.Name] = lines
	}
	return r
}

func outlinedRule(rule rules.RuleOutline) string {
	var words []string
	if rule.Conditional {
		words = append(words, "-m unknown")
	}
	if slices.Contains(ownChains, rule.Target) { // Stellar's jumps carry this comment, but an outline omits comments.
		words = append(words, "-m comment --comment", forwardComment)
	}
	if rule.Goto {
		words = append(words, "-g", rule.Target)
	} else if rule.Target != "" {
		words = append(words, "-j", rule.Target)
	}
	return strings.Join(words, " ")
}
