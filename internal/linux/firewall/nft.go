package firewall

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/linux/noderules/layout"
)

// ParseNFT reads what `nft -j list ruleset` prints; text is what `nft -a list
// ruleset` prints, from which people are shown the rules ("": they are shown as JSON). Tables of the families in skip
// are left out: another program lists them better. Stellar's own chains are left out too, unless package layout says
// that they are simulated. The agent checks those itself.
func ParseNFT(data []byte, text string, skip func(family, table string) bool) (Ruleset, error) {
	var doc struct {
		Nftables []struct {
			Chain *nftChain
			Rule  *nftRule
			Set   *nftSet
			Map   *nftSet
		}
	}
	if err := json.Unmarshal(data, &doc); err != nil {
		return Ruleset{}, fmt.Errorf("read nftables: %w", err)
	}
	given := skip
	skip = func(family, table string) bool {
		filtersFrames := layout.IsOwn(table) && table != layout.PortsTable && (family == "bridge" || family == "arp")
		return filtersFrames || given != nil && given(family, table)
	}
	var out Ruleset
	shown, devices := ruleTexts(text)
	sets := map[string]map[string][]value{}
	maps := map[string]map[string][]entry{}
	for _, o := range doc.Nftables {
		if m := o.Map; m != nil && !skip(m.Family, m.Table) {
			key := m.Family + " " + m.Table
			if maps[key] == nil {
				maps[key] = map[string][]entry{}
			}
			maps[key][m.Name] = entriesOf(m.Elem)
		}
		if s := o.Set; s != nil && !skip(s.Family, s.Table) {
			key := s.Family + " " + s.Table
			if sets[key] == nil {
				sets[key] = map[string][]value{}
			}
			sets[key][s.Name] = valuesOf(s.Elem)
		}
	}
	for _, o := range doc.Nftables {
		if c := o.Chain; c != nil && !skip(c.Family, c.Table) && !isHidden(c) {
			out.Chains = append(out.Chains, &Chain{
				Program: "nft", Family: c.Family, Table: c.Table, Name: c.Name, Type: c.Type, Hook: c.Hook, Prio: c.Prio, Policy: c.Policy,
				Devices: c.devices(devices), sets: sets[c.Family+" "+c.Table], maps: maps[c.Family+" "+c.Table],
			})
		}
	}
	for _, o := range doc.Nftables {
		r := o.Rule
		if r != nil && out.dnsPort == 0 {
			out.dnsPort = r.translatedDNSPort()
		}
		if r == nil || skip(r.Family, r.Table) {
			continue
		}
		c := out.chain(&Chain{Program: "nft", Family: r.Family, Table: r.Table}, r.Chain)
		if c == nil {
			continue
		}
		rule := r.rule()
		if layout.CallsSimulated(r.Table, r.Chain) && !layout.Simulated(r.Table, rule.verdict.target) {
			continue
		}
		if rule.Text = shown[ruleKey{r.Family, r.Table, r.Chain, r.Handle}]; rule.Text == "" {
			rule.Text = string(r.Expr)
		}
		c.Rules = append(c.Rules, rule)
	}
	return out, nil
}

// isHidden reports whether a chain is one of Stellar's that the simulation leaves out.
func isHidden(c *nftChain) bool {
	return layout.IsOwn(c.Table) && !layout.Simulated(c.Table, c.Name) && !layout.CallsSimulated(c.Table, c.Name)
}

type nftChain struct {
	Family, Table, Name, Type, Hook, Policy string
	Prio                                    int
	Dev                                     json.RawMessage
}

// devices of a netdev chain; older versions of nft print them in the text alone.
func (c *nftChain) devices(shown map[ruleKey][]string) []string {
	var out []string
	for _, v := range valuesOf(c.Dev) {
		out = append(out, v.word)
	}
	if len(out) == 0 {
		out = shown[ruleKey{family: c.Family, table: c.Table, chain: c.Name}]
	}
	return out
}

type nftSet struct {
	Family, Table, Name string
	Elem                json.RawMessage
}

type nftRule struct {
	Family, Table, Chain string
	Handle               int
	Expr                 json.RawMessage
}

// rule reads a rule's statements. What is not known makes it one that cannot be judged.
func (r *nftRule) rule() Rule {
	out := Rule{Handle: r.Handle}
	var statements []map[string]json.RawMessage
	if json.Unmarshal(r.Expr, &statements) != nil {
		out.matches = append(out.matches, match{})
		return out
	}
	for _, s := range statements {
		for name, body := range s {
			out.statement(name, body)
		}
	}
	return out
}

func (r *Rule) statement(name string, body json.RawMessage) {
	switch name {
	case "match":
		r.matches = append(r.matches, nftMatch(body))
	case "accept", "drop", "return", "reject", "masquerade", "snat":
		r.verdict = verdict{kind: name}
	case "jump", "goto":
		var t struct{ Target string }
		_ = json.Unmarshal(body, &t) // without a target there is no such chain
		r.verdict = verdict{kind: name, target: t.Target}
	case "vmap":
		r.vmap, r.lookup = true, cmp.Or(nftLookup(body), &lookup{})
	case "dnat", "redirect":
		r.nat(name, body)
	case "limit", "quota", "connlimit", "ct count", "meter":
		r.matches = append(r.matches, match{key: keyRate, part: true})
	case "set":
		r.setUpdate(body)
	case "xt":
		r.xt(body)
	case "queue":
		r.matches, r.verdict = append(r.matches, match{}), verdict{kind: "drop"} // whoever reads the queue decides
	}
	// counter, log, notrack, mangle and the like let the packet go on.
}

// setUpdate reads a statement such as `add @flood { ip saddr limit rate over 10/second }`. The statements that it
// attaches to the element decide whether the rule goes on.
func (r *Rule) setUpdate(body json.RawMessage) {
	var update struct{ Stmt []map[string]json.RawMessage }
	if json.Unmarshal(body, &update) != nil {
		r.matches = append(r.matches, match{})
	}
	for _, s := range update.Stmt {
		for name, body := range s {
			r.statement(name, body)
		}
	}
}

// xt is an extension of iptables behind an nftables rule.
func (r *Rule) xt(body json.RawMessage) {
	var x struct{ Type, Name string }
	err := json.Unmarshal(body, &x)
	switch {
	case err == nil && x.Type == "match" && x.Name == "comment":
	case err == nil && x.Type == "target":
		r.verdict = iptablesTarget(x.Name)
	default:
		r.matches = append(r.matches, match{})
	}
}

type ruleKey struct {
	family, table, chain string
	handle               int
}

// ruleTexts reads the rules as people write them from `nft -a list ruleset`, and the
// interfaces of its netdev chains.
func ruleTexts(text string) (rules map[ruleKey]string, devices map[ruleKey][]string) {
	rules, devices = map[ruleKey]string{}, map[ruleKey][]string{}
	var at ruleKey
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		body, handle, ok := strings.Cut(line, " # handle ")
		f := strings.Fields(body)
		switch {
		case len(f) > 3 && f[0] == "table" && f[3] == "{":
			at = ruleKey{family: f[1], table: f[2]}
		case len(f) == 3 && slices.Contains([]string{"chain", "set", "map", "flowtable"}, f[0]) && f[2] == "{":
			at.chain, at.handle = f[1], 0
		case ok:
			if n, err := strconv.Atoi(handle); err == nil {
				key := at
				key.handle = n
				rules[key] = body
			}
		case len(f) > 4 && f[0] == "type" && strings.HasPrefix(f[4], "device"):
			head, _, _ := strings.Cut(line, " priority ")
			for i, part := range strings.Split(head, `"`) {
				if i%2 == 1 {
					devices[at] = append(devices[at], part)
				}
			}
		}
	}
	return rules, devices
}
