package firewall

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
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

// isUFWDockerChain reports whether the chain belongs to the rules that ufw-docker appends to ufw's after.rules.
func (r Ruleset) isUFWDockerChain(c *Chain) bool {
	return r.manager(c) == ufw && (c.Name == "DOCKER-USER" || strings.Contains(c.Name, "-docker-"))
}

// open returns the ufw or firewalld command that adds the exceptions. The fix is empty if there is no such command. It skips
// exceptions for established connections, which both managers already accept.
func (r Ruleset) open(h Hook, d dropRule) cause.Fix {
	d.exceptions = slices.DeleteFunc(slices.Clone(d.exceptions), func(e exception) bool { return e.established })
	unsupportedHook := h.Family != "ip" || h.Name != "input" && h.Name != "forward"
	if len(d.exceptions) == 0 || unsupportedHook {
		return cause.Fix{}
	}
	// A rule of ufw sees only the container's port. Outside the tunnel, it would also open the other containers' published
	// ports, which ufw-docker is there to close.
	opensNeighbours := d.exceptions[0].hostPorts.First != 0 && !d.exceptions[0].tunnelled && r.isUFWDockerChain(d.chain)
	var fix cause.Fix
	switch manager := r.managerOf(d); {
	case manager == ufw && !opensNeighbours:
		fix.Text = asRoot(d.formatEach(func(e exception, src string) string { return e.ufw(h, d, src) })...)
	case manager == firewalld && h.Name == "forward":
		fix = r.firewalldForward(d)
	case manager == firewalld:
		fix.Text = asRoot(firewalldNow(d.formatEach(d.firewalldInput)...)...)
	default:
		return cause.Fix{}
	}
	fix.Caveat = fix.Caveat.And(cause.Caveat{Effect: d.exceptions[0].effect(false)})
	return fix
}

// formatEach calls format for each source of each exception, and returns the distinct results. An empty source stands for all.
func (d dropRule) formatEach(format func(e exception, src string) string) (texts []string) {
	for _, e := range d.exceptions {
		sources := addresses(e.src)
		if len(sources) == 0 {
			sources = []string{""}
		}
		for _, src := range sources {
			if text := format(e, src); !slices.Contains(texts, text) {
				texts = append(texts, text)
			}
		}
	}
	return texts
}

// ufw formats the exception as a ufw command. An empty src matches any source.
func (e exception) ufw(h Hook, d dropRule, src string) string {
	ports := e.translatedPorts().format(":")
	w := words{"ufw"}
	w.add(h.Name == "forward", "route")
	w.add(strings.Contains(d.chain.Name, "-user-") && !e.replacesUFWRule(d), "prepend") // before the user's own deny rule
	w.add(true, "allow")
	if e.everySource {
		w.add(e.bothProtocols, "%s", ports)
		w.add(!e.bothProtocols, "%s/%s", ports, e.protocol)
		return w.String()
	}
	w.add(e.in.name != "", "in on %s", e.in.pattern())
	w.add(e.out.name != "", "out on %s", e.out.pattern())
	dst := "any"
	if list := addresses(e.dst); len(list) > 0 {
		dst = list[0]
	}
	w.add(true, "from %s to %s", cmp.Or(src, "any"), dst)
	w.add(e.port != 0, "port %s", ports)
	w.add(e.port != 0 && !e.bothProtocols, "proto %s", e.protocol)
	return w.String()
}

// replacesUFWRule reports whether the dropping rule is a ufw rule that differs from the exception only in its action, as `ufw
// deny 9640` does. ufw replaces such a rule when the exception is appended, and skips an exception that is prepended.
func (e exception) replacesUFWRule(d dropRule) bool {
	if !e.everySource || !isUFWChain(d.chain) || d.rule == policy {
		return false
	}
	denial := ufwRuleOf(d.chain, d.chain.Rules[d.rule], nil)
	twin := ufwRule{chain: denial.chain, action: denial.action, options: map[string]string{"--dport": e.translatedPorts().format(":")}}
	if !e.bothProtocols {
		twin.options["-p"] = e.protocol
	}
	return denial.command("") == twin.command("")
}

// OpenPort returns instructions for opening the agent's port on another host, whose firewall is not known.
func OpenPort(port uint16) cause.Fix {
	e := exception{port: port, everySource: true, bothProtocols: true}
	d := dropRule{chain: &Chain{}, rule: policy}
	withFirewalld := strings.Join(firewalldNow(d.firewalldInput(e, "")), " && ")
	return cause.Fix{
		Text:   fmt.Sprintf("with ufw: %s; with firewalld: %s", e.ufw(Hook{}, d, ""), withFirewalld),
		Caveat: cause.Caveat{Effect: everySourceEffect},
	}
}
