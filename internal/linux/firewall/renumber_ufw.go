package firewall

import (
	"cmp"
	"slices"
	"strings"
)

// isUFWChain reports whether the chain holds the rules that `ufw status` lists.
func isUFWChain(c *Chain) bool {
	return c.Program != "nft" && slices.Contains([]string{"ufw-user-input", "ufw-user-forward", "ufw-user-output"}, c.Name)
}

// ufwAction returns ufw's word for a rule's verdict. It returns "" for the auxiliary rules of logging and of `limit`.
func ufwAction(r Rule) string {
	if r.verdict.target == "ufw-user-limit-accept" {
		return "limit"
	}
	return map[string]string{"accept": "allow", "drop": "deny", "reject": "reject"}[r.verdict.kind]
}

// ufwRule holds the parts of a rule that are needed to format a ufw command.
type ufwRule struct {
	chain, action string
	options       map[string]string // maps an iptables option, such as "-s", to its value
}

// ufwRuleOf converts an iptables rule in one of ufw's chains to a ufwRule, and applies the substitutions.
func ufwRuleOf(c *Chain, r Rule, substitutions []substitution) ufwRule {
	result := ufwRule{chain: c.Name, action: ufwAction(r), options: map[string]string{}}
	list := substituteIptables(split(r.Text), substitutions)
	for i := range len(list) - 1 {
		if strings.HasPrefix(list[i], "-") {
			result.options[list[i]] = strings.TrimSuffix(list[i+1], "/32")
		}
	}
	// ufw expands a rule without a protocol into a TCP rule and a UDP rule. If both exist, omit the protocol.
	swapProtocol := strings.NewReplacer("-p tcp -m tcp ", "-p udp -m udp ", "-p udp -m udp ", "-p tcp -m tcp ")
	twin := swapProtocol.Replace(r.Text)
	hasTwin := slices.ContainsFunc(c.Rules, func(other Rule) bool {
		return twin != r.Text && withoutRejectType(other.Text) == withoutRejectType(twin)
	})
	if hasTwin {
		delete(result.options, "-p")
	}
	return result
}

func withoutRejectType(rule string) string {
	rule, _, _ = strings.Cut(rule, " --reject-with ")
	return rule
}

// command formats the rule as a ufw command line. verb is "prepend", "insert NUMBER" or "delete". An empty verb appends
// the rule.
func (r ufwRule) command(verb string) string {
	o := r.options
	sourcePort, port := cmp.Or(o["--sport"], o["--sports"]), cmp.Or(o["--dport"], o["--dports"])
	w := words{"ufw"}
	w.add(r.chain == "ufw-user-forward", "route")
	w.add(verb != "", "%s", verb)
	w.add(true, "%s", r.action)
	w.add(o["-i"] != "", "in on %s", o["-i"])
	w.add(o["-o"] != "", "out on %s", o["-o"])
	w.add(o["-o"] == "" && r.chain == "ufw-user-output", "out")
	w.add(true, "from %s", cmp.Or(o["-s"], "any"))
	w.add(sourcePort != "", "port %s", sourcePort)
	w.add(true, "to %s", cmp.Or(o["-d"], "any"))
	w.add(port != "", "port %s", port)
	w.add(o["-p"] != "", "proto %s", o["-p"])
	return w.String()
}

// ufwCommands returns the ufw commands that duplicate the outdated rule for the new addresses or bridge. It returns nil
// if no position in the chain would give the right order.
func (u *update) ufwCommands() (commands []string) {
	if u.lastConflict >= u.position {
		return nil
	}
	for _, substitutions := range u.copies {
		copied := ufwRuleOf(u.chain, u.chain.Rules[u.index], substitutions)
		// Delete the existing, shadowed copy first. Otherwise ufw would skip the new rule as a duplicate.
		if u.hasShadowedCopy {
			commands = append(commands, copied.command("delete"))
		}
		switch {
		case u.ufwNeedsNumber():
			// The user must fill in NUMBER, because the kernel's ruleset does not show ufw's numbering.
			commands = append(commands, copied.command("insert NUMBER"))
		case u.mustPrecede:
			// Appending is unsafe, because another rule could match the packets first.
			commands = append(commands, copied.command("prepend"))
		default:
			commands = append(commands, copied.command(""))
		}
	}
	return commands
}

// ufwNeedsNumber reports whether the fix must use `ufw insert NUMBER`. That is the case if the new rules belong between
// existing rules, so that they can be neither prepended nor appended.
func (u *update) ufwNeedsNumber() bool { return u.mustPrecede && u.lastConflict >= 0 }
