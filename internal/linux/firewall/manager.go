package firewall

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// These firewall managers regenerate their chains when they start. A lasting fix must therefore use the manager's own
// commands.
const (
	firewalld = "firewalld"
	ufw       = "ufw"
)

// manager returns the firewall manager that owns the chain, or "" if none is recognized.
func (r Ruleset) manager(c *Chain) string {
	hasUFWChains := cmp.Or(r.chain(c, "ufw-user-input"), r.chain(c, "ufw6-user-input")) != nil
	switch {
	case c.Program == "nft" && c.Table == firewalld:
		return firewalld
	case hasUFWChains && (strings.HasPrefix(c.Name, "ufw") || c.Policy != ""):
		return ufw
	case c.Name == "DOCKER-USER" && len(c.Rules) > 0 && c.Rules[0].Text == "-j ufw-user-forward": // set up by ufw-docker
		return ufw
	case c.Program != "nft" && r.chain(c, "FORWARD_direct") != nil: // firewalld's iptables backend
		return firewalld
	}
	return ""
}

// managerOf returns the firewall manager whose commands can override a drop, or "" if there is none. Packets meet some
// rules before all that `ufw allow` adds: those of before.rules, and those that a program such as CrowdSec inserts at
// the top of a built-in chain.
func (r Ruleset) managerOf(d dropRule) string {
	manager := r.manager(d.chain)
	if manager != ufw || d.rule == policy {
		return manager
	}
	entersUFW := func(r Rule) bool { return strings.HasPrefix(r.verdict.target, "ufw") }
	leadsToUsersRules := func(r Rule) bool { return entersUFW(r) && strings.Contains(r.verdict.target, "-user-") }
	earlier, later := d.chain.Rules[:d.rule], d.chain.Rules[d.rule+1:]
	precedesUFW := d.chain.Policy != "" && !slices.ContainsFunc(earlier, entersUFW)
	inBeforeRules := strings.Contains(d.chain.Name, "-before-") && slices.ContainsFunc(later, leadsToUsersRules)
	if precedesUFW || inBeforeRules {
		return ""
	}
	return ufw
}

// banProgram returns the name of the intrusion prevention program that has added the rule, or "".
func (d dropRule) banProgram() string {
	names := d.chain.Table + " " + d.chain.Name
	if d.rule != policy {
		names += " " + d.chain.Rules[d.rule].Text
	}
	switch names = strings.ToLower(names); {
	case strings.Contains(names, "f2b-"):
		return "fail2ban"
	case strings.Contains(names, "crowdsec"):
		return "CrowdSec"
	}
	return ""
}

// open returns the ufw or firewalld command that adds the exceptions, or "" if there is none. It skips exceptions for
// established connections, which both managers already accept.
func open(manager string, h Hook, d dropRule) string {
	unsupportedHook := h.Family != "ip" || h.Name != "input" && h.Name != "forward"
	if manager == "" || unsupportedHook {
		return ""
	}
	var commands []string
	for _, e := range d.exceptions {
		if e.established {
			continue
		}
		sources := addresses(e.src)
		if len(sources) == 0 {
			sources = []string{""}
		}
		for _, src := range sources {
			command := e.ufw(h, d.chain, src)
			if manager == firewalld {
				command = e.firewalld(h, d, src)
			}
			if !slices.Contains(commands, command) {
				commands = append(commands, command)
			}
		}
	}
	if commands == nil || manager == ufw {
		return asRoot(commands...)
	}
	return applyToFirewalld(h, d.chain, commands)
}

// applyToFirewalld completes commands that change firewalld's permanent configuration, so that they take effect at once.
func applyToFirewalld(h Hook, c *Chain, permanent []string) string {
	const reload = "firewall-cmd --reload"
	switch {
	case h.Name == "forward":
		policy := []string{"firewall-cmd --permanent --policy=stellar --add-ingress-zone=ANY", "firewall-cmd --permanent --policy=stellar --add-egress-zone=ANY"}
		// The first command fails if the policy exists.
		return asRoot("firewall-cmd --permanent --new-policy=stellar") + "; " + asRoot(slices.Concat(policy, permanent, []string{reload})...)
	case isRichRuleDeny(c):
		// A reload would lift all bans that exist only at run time, as fail2ban's bans do.
		commands := slices.Clone(permanent)
		for _, command := range permanent {
			commands = append(commands, strings.Replace(command, " --permanent", "", 1))
		}
		return asRoot(commands...)
	}
	return asRoot(append(permanent, reload)...)
}

// isRichRuleDeny reports whether a chain of firewalld holds rich rules that drop packets before any port is opened.
func isRichRuleDeny(c *Chain) bool {
	return strings.HasSuffix(c.Name, "_deny") || strings.HasSuffix(c.Name, "_pre")
}

// ufw formats the exception as a ufw command. An empty src matches any source. c is the chain that drops the packet.
func (e exception) ufw(h Hook, c *Chain, src string) string {
	w := words{"ufw"}
	w.add(h.Name == "forward", "route")
	w.add(strings.Contains(c.Name, "-user-"), "prepend") // before the user's own deny rule
	w.add(true, "allow")
	w.add(e.in.name != "", "in on %s", e.in.pattern())
	w.add(e.out.name != "", "out on %s", e.out.pattern())
	dst := "any"
	if list := addresses(e.dst); len(list) > 0 {
		dst = list[0]
	}
	w.add(true, "from %s to %s", cmp.Or(src, "any"), dst)
	w.add(e.port != 0, "port %s proto %s", e.translatedPorts().format(":"), e.protocol)
	return w.String()
}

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

// firewalld formats the exception as a firewall-cmd command. An empty src matches any source. Interfaces are omitted,
// because rich rules cannot match them.
func (e exception) firewalld(h Hook, d dropRule, src string) string {
	w := words{"firewall-cmd --permanent"}
	w.add(h.Name == "forward", "--policy=stellar")
	denied := strings.HasSuffix(d.chain.Name, "_deny")
	deniedFirst := strings.HasSuffix(d.chain.Name, "_pre") // The chain has the rich rules with a negative priority.
	w.add(d.zone != "", "--zone=%s", d.zone)
	w.add(true, "--add-rich-rule='rule")
	w.add(denied, "priority=-1") // before the user's own rule
	w.add(deniedFirst, "priority=-32768")
	w.add(!e.ipv6(), "family=ipv4")
	w.add(e.ipv6(), "family=ipv6")
	w.add(src != "", "source address=%s", src)
	w.add(len(e.dst) > 0, "destination address=%s", strings.Join(addresses(e.dst), ""))
	w.add(e.port != 0, "port port=%s protocol=%s", e.translatedPorts().format("-"), e.protocol)
	return append(w, "accept'").String()
}

// OpenPort returns instructions for opening a port on a remote host whose firewall is unknown. The argument from is the
// source address to allow, or a placeholder that the user fills in. The rules come first, so they also override a ban.
func OpenPort(from string, port uint16, protocol string) string {
	return fmt.Sprintf("with ufw: ufw prepend allow from %[1]s to any port %[2]d proto %[3]s; with firewalld: firewall-cmd --permanent "+
		"--add-rich-rule='rule priority=-1 family=ipv4 source address=%[1]s port port=%[2]d protocol=%[3]s accept' && firewall-cmd --reload", from, port, protocol)
}
