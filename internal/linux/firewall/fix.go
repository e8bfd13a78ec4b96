package firewall

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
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

// isBan reports whether the rule singles out sources, as a deny rule or a ban program does.
func (d dropRule) isBan() bool {
	if d.rule == policy {
		return false
	}
	selectsSource := func(m match) bool {
		isSource := m.sourceSet != "" || m.key == "ip saddr" || m.key == "ip6 saddr"
		return isSource && !m.negate
	}
	return d.banProgram() != "" || slices.ContainsFunc(d.chain.Rules[d.rule].matches, selectsSource)
}

// fix returns the command that adds the exceptions. It uses ufw or firewalld if their commands can override the drop.
func (r Ruleset) fix(h Hook, d dropRule) cause.Fix {
	if fix := r.open(h, d); fix.Text != "" {
		return fix
	}
	return r.except(d)
}

// except returns the plain commands that add the exceptions to the kernel's rules.
//
// The fix does not save the ruleset. A saved ruleset would include the rules of Docker, Stellar and the ban programs, and those
// rules would be stale at the next boot. The caveat names the lines for the user's own file instead.
func (r Ruleset) except(d dropRule) cause.Fix {
	fix := cause.Fix{Text: asRoot(d.chain.except(d.rule, d.exceptions)...), Caveat: r.volatility(d)}
	for _, e := range d.exceptions {
		fix.Caveat.Effect = cmp.Or(fix.Caveat.Effect, e.effect(e.hostPorts.First != 0))
	}
	return fix
}

// Fix finds the rule that drops packets[0] at the hook, and returns a command that allows the packet. If the same rule
// drops other packets in the list, the command allows them too. The fix is empty if no rule is certain to drop
// packets[0].
func (r Ruleset) Fix(h Hook, packets []Packet) cause.Fix {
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
		return cause.Fix{}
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
	i = c.insertionPoint(i)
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
		return []string{"nft '" + strings.Join(slices.Compact(commands), "; ") + "'"}
	}
	return commands
}

// insertionPoint returns the index of the rule before which an exception to rule i belongs, or -1 for the end of the chain.
func (c *Chain) insertionPoint(i int) int {
	if i == policy { // A "return" or "goto" can skip from the middle of the chain to the policy.
		return slices.IndexFunc(c.Rules, Rule.leaves)
	}
	return i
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
