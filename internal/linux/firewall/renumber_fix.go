package firewall

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/internal/base/cause"
)

// describe converts the update to an OutdatedRule. The fix uses the program that manages the chain: ufw, firewall-cmd,
// nft or iptables. file names the place from which the chain is loaded.
func (u *update) describe(file string) OutdatedRule {
	c, rule := u.chain, u.chain.Rules[u.index]
	found := OutdatedRule{Description: fmt.Sprintf("`%s` in %s", rule.Text, c.where()), Networks: u.networks}
	var commands []string
	var isVolatile bool
	switch {
	case isUFWChain(c):
		found.Description, commands = "`"+ufwRuleOf(c, rule, nil).command("")+"`", u.ufwCommands()
	case isFirewalldDispatch(c) || firewalldRichChain.MatchString(c.Name):
		commands = u.firewalldCommands()
	case u.lastConflict >= u.position:
		// Suggest no fix. The new rule would have to be both below the rule at u.lastConflict and above the rule at
		// u.position, which is impossible here.
	case len(u.exemptions) > 0 && u.position < u.index:
		// Suggest no command. The command would have to identify the rule by its number, and an insertion suggested for
		// another rule could change that number first.
	case c.Program == "nft":
		commands, isVolatile = u.nftCommands(), true
	default:
		commands, isVolatile = u.iptablesCommands(), true
	}
	if u.needsEdit {
		return found
	}
	var distinct []string // Several networks may need the same rule.
	for _, command := range commands {
		if !slices.Contains(distinct, command) {
			distinct = append(distinct, command)
		}
	}
	found.Fix = asRoot(distinct...)
	if found.Fix != "" && isVolatile {
		found.Caveat = cause.Caveat{Until: untilReload, Keep: "make the same change in " + file}
	}
	if found.Fix != "" && isUFWChain(c) && u.ufwNeedsNumber() {
		found.Fix = "with the rule's number in `ufw status numbered`: " + found.Fix
	}
	return found
}

func (u *update) iptablesCommands() (commands []string) {
	c := u.chain
	rule := split(c.Rules[u.index].Text)
	// Use iprange matches, because iptables allows only one -s and one -d per rule, but any number of ranges.
	for _, e := range u.exemptions {
		first, last := value{block: e.address}.bounds()
		rule = slices.Concat([]string{"-m", "iprange", "!", e.side.rangeOption, first.String() + "-" + last.String()}, rule)
	}
	if len(u.exemptions) > 0 {
		commands = append(commands, fmt.Sprintf("%s%s -R %s %d %s", c.Program, c.option(), c.Name, u.index+1, shellescape.QuoteCommand(rule)))
	}
	for _, substitutions := range u.copies {
		copied := substituteIptables(rule, substitutions)
		commands = append(commands, fmt.Sprintf("%s%s -I %s %d %s", c.Program, c.option(), c.Name, u.position+1, shellescape.QuoteCommand(copied)))
	}
	return commands
}

// substituteIptables returns a copy of a rule's words with the substitutions applied.
func substituteIptables(rule []string, substitutions []substitution) []string {
	rule = slices.Clone(rule)
	for _, s := range substitutions {
		for i := range len(rule) - 1 {
			switch option := rule[i]; {
			case i > 0 && rule[i-1] == "!":
			case option == s.side.addressOption && s.address.IsValid():
				rule[i+1] = s.address.String()
			case option == s.side.rangeOption && s.address.IsValid():
				first, last := value{block: s.address}.bounds()
				rule[i+1] = first.String() + "-" + last.String()
			case option == s.side.linkOption && s.bridge != "":
				rule[i+1] = s.bridge
			}
		}
	}
	return rule
}

var nftCounter = regexp.MustCompile(`counter packets \d+ bytes \d+`)

// nftCommands returns the nft commands that apply the update. It returns nil if the old addresses are in a named map or
// in a named set of concatenations.
func (u *update) nftCommands() (commands []string) {
	c := u.chain
	chain, rule := c.Family+" "+c.Table+" "+c.Name, nftCounter.ReplaceAllString(c.Rules[u.index].Text, "counter")
	// hint.Checked validates suggested commands, and would mistake a space before a colon for a missing argument.
	rule = strings.ReplaceAll(rule, " : ", ": ")
	for _, e := range u.exemptions {
		rule = fmt.Sprintf("%s != %s %s", e.side.address, e.address, rule)
	}
	if len(u.exemptions) > 0 {
		commands = append(commands, "nft "+shellescape.Quote(fmt.Sprintf("replace rule %s handle %d %s", chain, c.Rules[u.index].Handle, rule)))
	}
	for _, substitutions := range u.copies {
		copied, ok := substituteNFT(rule, substitutions)
		if !ok {
			return nil
		}
		commands = append(commands, "nft "+shellescape.Quote(fmt.Sprintf("insert rule %s position %d %s", chain, c.Rules[u.position].Handle, copied)))
	}
	return commands
}

func substituteNFT(rule string, substitutions []substitution) (result string, ok bool) {
	ok = true
	replace := func(key, replacement string) {
		plainMatch := regexp.MustCompile(key + ` (\{[^}]*\}|[\d@"]\S*)`)
		ok = ok && plainMatch.MatchString(rule)
		rule = plainMatch.ReplaceAllLiteralString(rule, key+" "+replacement)
	}
	for _, s := range substitutions {
		isCompound := strings.Contains(rule, " . ") || strings.Contains(rule, " vmap ")
		switch {
		case s.address.IsValid() && isCompound:
			before := rule
			rule = substituteElements(rule, s)
			ok = ok && rule != before && len(substitutions) == 1
		case s.address.IsValid():
			replace(s.side.address, s.address.String())
		}
		if s.bridge != "" {
			replace(s.side.link, `"`+s.bridge+`"`)
		}
	}
	return rule, ok
}

var nftAddress = regexp.MustCompile(`\d+\.\d+\.\d+\.\d+(/\d+|-[\d.]+)?`)

// substituteElements replaces each of the old network's addresses with the new prefix, wherever it appears in the
// rule's text. This is needed for concatenations and verdict maps, where an address does not directly follow "ip saddr"
// or "ip daddr".
func substituteElements(rule string, s substitution) string {
	return nftAddress.ReplaceAllStringFunc(rule, func(address string) string {
		if s.change.concerns(match{values: []value{valueOf(address)}}) {
			return s.address.String()
		}
		return address
	})
}
