package firewall

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/linux/noderules/layout"
)

// reach says how sure it is that packets come to a rule, from not at all to all of
// them.
type reach int

const (
	nothing reach = iota
	perhaps       // a rule that cannot be judged decides
	some          // a part of them, certainly
	rest          // all but what earlier rules have accepted for their port or protocol
	everything
)

// maxSteps bounds a walk through rules that others wrote.
const maxSteps = 100_000

type walk struct {
	rules    Ruleset
	hook     Hook
	packet   Packet
	found    []Finding
	drops    []dropRule // the certain ones of found
	rewrites []Rewrite
	steps    int
	depth    int
	zone     string // the firewalld zone that the packet has certainly entered, or ""
}

// walk sends a packet through a base chain.
func (r Ruleset) walk(c *Chain, h Hook, p Packet) walk {
	p = r.afterDNSTranslation(h, p)
	w, begin := walk{rules: r, hook: h, packet: p}, everything
	if c.Family == "netdev" && len(c.Devices) == 0 {
		begin = perhaps
	}
	w.chain(c, begin)
	return w
}

// chain walks one chain and returns how sure it is that packets go on behind it.
func (w *walk) chain(c *Chain, in reach) reach {
	if w.depth++; w.depth > 16 { // the kernel allows no more
		w.depth--
		return min(in, perhaps)
	}
	defer func() { w.depth-- }()
	cur, back := in, nothing
	for i := range c.Rules {
		if cur == nothing {
			break
		}
		if w.steps++; w.steps > maxSteps {
			return perhaps
		}
		r := &c.Rules[i]
		m := w.compare(c, r.matches)
		if m == no {
			continue
		}
		if !r.vmap {
			cur = w.act(c, i, r.verdict, m, cur, &back)
			continue
		}
		for _, e := range w.entries(c, r.lookup) {
			if mm := min(m, w.one(c, r.lookup.match(e))); mm != no && cur != nothing {
				if cur = w.act(c, i, e.verdict, mm, cur, &back); mm == yes {
					break
				}
			}
		}
	}
	if c.Hook == "" {
		return max(cur, back)
	}
	if cur = max(cur, back); cur != nothing && c.Policy == "drop" {
		w.report(c, policy, "drop", cur)
	}
	return cur
}

// entries returns the elements of a verdict map. Named maps count only for packets to the host: in the other hooks,
// Docker's maps lead to rules that depend on marks and on address translation.
func (w *walk) entries(c *Chain, l *lookup) []entry {
	if l.name != "" && w.hook.Name == "input" {
		return c.maps[l.name]
	}
	return l.entries
}

// act does what rule i says, which matches as m, with packets that come to it as cur,
// and returns how they come to the next rule.
func (w *walk) act(c *Chain, i int, v verdict, m outcome, cur reach, back *reach) reach {
	switch v.kind {
	case "accept":
		return without(cur, m)
	case "drop", "reject":
		w.report(c, i, v.kind, with(cur, m))
		if m == yes {
			return nothing
		}
		return cur
	case "return":
		*back = max(*back, with(cur, m))
		return without(cur, m)
	case "masquerade", "snat":
		fix := w.rules.except(w.dropRule(c, i))
		w.rewrites = append(w.rewrites, Rewrite{Certain: with(cur, m) >= rest, Where: c.where(), Rule: c.Rules[i].Text, Fix: fix})
		return without(cur, m)
	case "jump", "goto":
		target := w.rules.chain(c, v.target)
		if target == nil {
			return cur
		}
		before := with(cur, m)
		if zone := zoneOf(target); zone != "" && zoneOf(c) == "" && before >= rest {
			w.zone = zone
		}
		after := w.chain(target, before)
		if v.kind == "goto" { // does not come back here, but to who called
			*back = max(*back, after)
			return without(cur, m)
		}
		if m == yes {
			return after
		}
		if after == before {
			return cur
		}
		return without(cur, m)
	}
	return cur
}

// with is how sure it is that packets meet a rule and match it.
func with(cur reach, m outcome) reach {
	switch m {
	case yes:
		return cur
	case part:
		return min(cur, some)
	}
	return min(cur, perhaps)
}

// without is how packets go on behind a rule that lets those go that match.
func without(cur reach, m outcome) reach {
	switch m {
	case yes:
		return nothing
	case part:
		return min(cur, rest)
	case doubtful:
		return min(cur, perhaps)
	}
	return cur
}

// dropRule returns rule i of the chain, with the exceptions that the walk's packet needs.
func (w *walk) dropRule(c *Chain, i int) dropRule {
	d := dropRule{chain: c, rule: i, zone: cmp.Or(zoneOf(c), w.zone)}
	d.exceptions = exceptions(w.hook, w.packet, d.isBan())
	return d
}

func (w *walk) report(c *Chain, i int, verdict string, how reach) {
	// A rule of Stellar that drops only some packets is a protection, which no fix may weaken.
	isOwnProtection := layout.IsOwn(c.Table) && how < rest
	if how == nothing || isOwnProtection {
		return
	}
	d := w.dropRule(c, i)
	fix := w.rules.fix(w.hook, d)
	f := Finding{Certain: how >= rest, Verdict: verdict, Where: c.where(), Rule: "policy drop", Fix: fix, IsBan: d.isBan()}
	if f.Certain {
		w.drops = append(w.drops, d)
	}
	if i != policy {
		f.Rule = c.Rules[i].Text
	}
	if owner := cmp.Or(d.banProgram(), w.rules.managerOf(d)); !strings.Contains(f.Where, owner) {
		f.Where += " (" + owner + ")"
	}
	if !slices.Contains(w.found, f) {
		w.found = append(w.found, f)
	}
}
