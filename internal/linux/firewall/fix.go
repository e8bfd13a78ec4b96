package firewall

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/hint"
)

// where describes the chain's location for messages.
func (c *Chain) where() string {
	if c.Program == "nft" {
		return fmt.Sprintf("nftables chain %s %s %s", c.Family, c.Table, c.Name)
	}
	if c.Table == "filter" {
		return fmt.Sprintf("%s chain %s", c.Program, c.Name)
	}
	return fmt.Sprintf("%s table %s chain %s", c.Program, c.Table, c.Name)
}

// policy is a special rule index that refers to the chain's default policy.
const policy = -1

// dropRule is a rule or chain policy that drops packets, together with the exceptions that would allow them.
type dropRule struct {
	chain      *Chain
	rule       int
	zone       string // the firewalld zone that judges the packets, or ""
	exceptions []exception
}

// fix returns the command that adds the exceptions. It uses ufw or firewalld if their commands can override the drop.
func (r Ruleset) fix(h Hook, d dropRule) string {
	return cmp.Or(open(r.managerOf(d), h, d), r.except(d))
}

// except returns the plain commands that add the exceptions, followed by the command that saves iptables' rules.
//
// It saves nothing in a chain of a firewall manager or a ban program, because these programs write their rules anew.
func (r Ruleset) except(d dropRule) string {
	commands := d.chain.except(d.rule, d.exceptions)
	isHandWritten := r.manager(d.chain) == "" && d.banProgram() == ""
	if d.chain.Program != "nft" && r.SaveCommand != "" && isHandWritten {
		commands = append(commands, r.SaveCommand)
	}
	return asRoot(commands...)
}

// Fix finds the rule that drops packets[0] at the hook, and returns a command that allows the packet. If the same rule
// drops other packets in the list, the command allows them too. Fix returns "" if no rule is certain to drop
// packets[0].
func (r Ruleset) Fix(h Hook, packets []Packet) string {
	var all dropRule
	for i, p := range packets {
		d := r.firstDrop(h, p)
		if i == 0 {
			all.chain, all.rule, all.zone = d.chain, d.rule, d.zone
		}
		if d.chain != all.chain || d.rule != all.rule {
			continue
		}
		for _, e := range d.exceptions {
			if !slices.ContainsFunc(all.exceptions, func(o exception) bool { return e.format(all.chain) == o.format(all.chain) }) {
				all.exceptions = append(all.exceptions, e)
			}
		}
	}
	if all.chain == nil {
		return ""
	}
	return r.fix(h, all)
}

// firstDrop returns the first rule that is certain to drop the packet, or the zero value if there is none.
func (r Ruleset) firstDrop(h Hook, p Packet) dropRule {
	for _, c := range r.at(h, p) {
		if w := r.walk(c, h, p); len(w.drops) > 0 {
			return w.drops[0]
		}
	}
	return dropRule{}
}

func (e exception) format(c *Chain) string {
	if c.Program == "nft" {
		return e.nft()
	}
	return e.iptables()
}

// except returns the commands that insert exceptions just before rule i of the chain, or before its policy. Earlier
// rules keep their effect, and no existing rule or policy is changed.
func (c *Chain) except(i int, list []exception) []string {
	if i == policy { // A "return" or "goto" can skip from the middle of the chain to the policy.
		i = slices.IndexFunc(c.Rules, Rule.leaves)
	}
	var commands []string
	for _, e := range list {
		switch {
		case c.Program == "nft" && i < 0:
			commands = append(commands, fmt.Sprintf("add rule %s %s %s %s", c.Family, c.Table, c.Name, e.nft()))
		case c.Program == "nft":
			commands = append(commands, fmt.Sprintf("insert rule %s %s %s position %d %s", c.Family, c.Table, c.Name, c.Rules[i].Handle, e.nft()))
		case i < 0:
			commands = append(commands, fmt.Sprintf("%s%s -A %s %s", c.Program, c.option(), c.Name, e.iptables()))
		default:
			commands = append(commands, fmt.Sprintf("%s%s -I %s %d %s", c.Program, c.option(), c.Name, i+1, e.iptables()))
		}
	}
	if c.Program == "nft" {
		return []string{"nft '" + strings.Join(commands, "; ") + "'"}
	}
	return commands
}

// asRoot formats a sequence of commands that need root privileges.
func asRoot(commands ...string) string { return hint.AsRoot(commands...).String() }

// leaves reports whether the rule may skip the rest of its chain without a final verdict.
func (r Rule) leaves() bool {
	leaves := func(v verdict) bool { return v.kind == "return" || v.kind == "goto" }
	return leaves(r.verdict) || r.vmap && slices.ContainsFunc(r.lookup.entries, func(e entry) bool { return leaves(e.verdict) })
}

func (c *Chain) option() string {
	if c.Table == "filter" {
		return ""
	}
	return " -t " + c.Table
}
