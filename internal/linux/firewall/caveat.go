package firewall

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// This file says how long a suggested rule lasts, and what it admits beyond the dropped packet.

const (
	// untilReload is how long a rule lasts that only the kernel has.
	untilReload = "a reboot or a reload of the firewall"
	// everySourceEffect is the effect of a rule that opens a port of the host.
	everySourceEffect = "the rule admits every source, because homes and DHCP change their addresses"
)

// effect says what the rule admits beyond the dropped packet, or returns "". matchesHostPort is true if the rule is written
// in a form that can match a published port's number on the host.
func (e exception) effect(matchesHostPort bool) string {
	switch {
	case e.everySource:
		return everySourceEffect
	case matchesHostPort:
		return fmt.Sprintf("the rule stays when you remove the port, and then admits the next container that gets port %s", e.hostPorts.format("-"))
	case e.liftsBan:
		return "the rule exempts only today's address, so delete it when that address changes or the ban ends"
	case e.pinsAddress:
		return "the rule names today's addresses, so replace it when a container or a machine gets another one"
	case e.tunnelled:
		return "the rule stays when you remove the port"
	case e.hostPorts.First != 0:
		return fmt.Sprintf("the rule stays when you remove the port, and also admits other forwarded or published ports that it matches by the container's port %s",
			e.translatedPorts().format("-"))
	}
	return ""
}

// volatility returns the caveat for exceptions that plain commands add to the kernel's rules.
func (r Ruleset) volatility(d dropRule) cause.Caveat {
	var lines, sources []string
	for _, e := range d.exceptions {
		lines, sources = append(lines, d.chain.asInFile(e.format(d.chain))), append(sources, addresses(e.src)...)
	}
	lines, sources = slices.Compact(lines), slices.Compact(slices.Sorted(slices.Values(sources)))
	if program := d.banProgram(); program != "" {
		caveat := cause.Caveat{Until: program + " restarts"}
		if sources != nil {
			caveat.Keep = cause.AddTo(banAllowLists[program], sources...)
		}
		return caveat
	}
	place := r.fileOf(d.chain)
	if i := d.chain.insertionPoint(d.rule); i >= 0 {
		place += ", before the rule `" + d.chain.asInFile(d.chain.Rules[i].Text) + "`"
	} else {
		place += ", after the chain's other rules"
	}
	return cause.Caveat{Until: untilReload, Keep: cause.AddTo(place, lines...)}
}

// banAllowLists names the place where each ban program keeps the addresses that it never bans.
var banAllowLists = map[string]string{"fail2ban": "ignoreip in /etc/fail2ban/jail.local", "CrowdSec": "an allowlist of CrowdSec"}

// fileOf names the file from which the chain is loaded, and the chain's section in that file.
func (r Ruleset) fileOf(c *Chain) string {
	if c.Program == "nft" {
		return fmt.Sprintf("the chain %s of the table %s %s in your rules' file, usually /etc/nftables.conf", c.Name, c.Family, c.Table)
	}
	suffix := ".rules"
	if c.Family == "ip6" {
		suffix = "6.rules"
	}
	file := cmp.Or(r.IptablesFile, "the file from which you load "+c.Family+"tables' rules")
	switch {
	case r.isUFWDockerChain(c):
		file = "/etc/ufw/after" + suffix
	case r.manager(c) == ufw && strings.Contains(c.Name, "-before-"):
		file = "/etc/ufw/before" + suffix
	}
	return fmt.Sprintf("the section *%s of %s", c.Table, file)
}

// asInFile returns a rule of the chain as a file has it.
func (c *Chain) asInFile(rule string) string {
	if c.Program == "nft" {
		return nftCounter.ReplaceAllString(rule, "counter")
	}
	return "-A " + c.Name + " " + rule
}
