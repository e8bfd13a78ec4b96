package firewall

import (
	"net/netip"
	"slices"
	"strings"
)

// remoteHost stands for an address that this host does not have (RFC 2544, RFC 5180), by family.
var remoteHost = map[string]netip.Addr{"ip": netip.MustParseAddr("198.18.77.77"), "ip6": netip.MustParseAddr("2001:2::77")}

// Call is a new connection to a port of the host.
type Call struct {
	In       string // the interface on which it arrives; "": a program of the host makes it
	Addr     netip.Addr
	Protocol string // tcp or udp
	Port     uint16
}

// Container identifies the rules that another program has written for the same container.
type Container struct {
	Addr          netip.Addr
	Namespace, ID string
}

// DNAT is a rule that changes the destination of connections.
type DNAT struct {
	Where string
	Rule  string
}

func (d DNAT) String() string { return d.Where + " (" + d.Rule + ")" }

// ForeignDNAT returns another program's DNAT or REDIRECT rule that takes the call, at least for
// some clients. These rules do not count: Stellar's own; those that lead to the container or name
// it in a comment; those that intercept the host's outgoing connections to any address; and
// those that name no port, unless they certainly send everything to another machine.
func (r Ruleset) ForeignDNAT(call Call, own Container) (DNAT, bool) {
	p := Packet{In: call.In, Dst: call.Addr, Protocol: call.Protocol, Port: call.Port}
	hook := "prerouting"
	if call.In == "" {
		hook, p.Out = "output", "lo"
	}
	found := r.dnats(hook, p, own)
	if len(found) > 0 && call.In == "" {
		p.Out, p.Dst = "remote", remoteHost[p.family()]
		outgoing := r.dnats(hook, p, own)
		found = slices.DeleteFunc(found, func(d DNAT) bool { return slices.Contains(outgoing, d) })
	}
	if len(found) == 0 {
		return DNAT{}, false
	}
	return found[0], true
}

// Intercepts returns another program's rule that may change the destination of a connection between two containers,
// at any port. in is the interface on which it arrives.
func (r Ruleset) Intercepts(in string, src, dst netip.Addr) (DNAT, bool) {
	w := natWalk{walk: walk{rules: r, packet: Packet{In: in, Out: "remote", Src: src, Dst: dst}}, anyPort: true}
	if found := w.hook("prerouting"); len(found) > 0 {
		return found[0], true
	}
	return DNAT{}, false
}

// DNATTargets returns the addresses to which other programs' rules translate connections, each with one such rule.
func (r Ruleset) DNATTargets() map[netip.Addr]DNAT {
	targets := map[netip.Addr]DNAT{}
	for _, c := range r.Chains {
		for _, rule := range c.Rules {
			if rule.verdict.kind != "dnat" || OwnTable(c.Table) {
				continue
			}
			verdicts := []verdict{rule.verdict}
			if l := rule.lookup; l != nil {
				for _, e := range slices.Concat(l.entries, c.maps[l.name]) {
					verdicts = append(verdicts, e.verdict)
				}
			}
			for _, v := range verdicts {
				if a, err := netip.ParseAddr(v.target); err == nil {
					targets[a] = DNAT{Where: c.where(), Rule: rule.Text}
				}
			}
		}
	}
	return targets
}

// OwnTable reports whether Stellar writes the nftables table of this name.
func OwnTable(name string) bool {
	return slices.Contains([]string{"stellar", "stellar-ports", "stellar-networks", "stellar-docker", "stellar-dns", "stellar-forward"}, name)
}

func (r Ruleset) dnats(hook string, p Packet, own Container) []DNAT {
	w := natWalk{walk: walk{rules: r, packet: p}, own: own}
	return w.hook(hook)
}

// hook visits other programs' NAT chains at a hook, and returns the rules that it has found.
func (w *natWalk) hook(name string) []DNAT {
	for _, c := range w.rules.at(Hook{Family: "ip", Name: name}, w.packet) {
		if c.Type == "nat" && !OwnTable(c.Table) {
			w.visit(c, natPath{certain: true})
		}
	}
	return w.dnats
}

// natWalk follows a packet through NAT chains, into every branch that it may take.
type natWalk struct {
	walk
	own     Container
	anyPort bool // the packet stands for those of all protocols and ports
	dnats   []DNAT
}

// natPath describes the rules that have led to a point.
type natPath struct {
	certain bool // all packets of the kind pass them
	port    bool // one has selected the port
	own     bool // one names the container
}

// visit walks a chain and reports whether the packet certainly gets its verdict there.
func (w *natWalk) visit(c *Chain, path natPath) (done bool) {
	w.depth++
	defer func() { w.depth-- }()
	if w.depth > 16 { // the kernel allows no more
		return false
	}
	sure := true // no earlier rule may have returned
	for i := range c.Rules {
		if w.steps++; w.steps > maxSteps {
			return false
		}
		r := &c.Rules[i]
		v, how, port := w.evaluate(c, r)
		if how == no || v.kind == "" {
			continue
		}
		next := natPath{certain: path.certain && how == yes, port: path.port || port, own: path.own || w.own.namedIn(r.Text)}
		ends := true
		switch v.kind {
		case "return":
			if how == yes {
				return false
			}
			sure = false
		case "jump", "goto":
			target := w.rules.chain(c, v.target)
			if ends = target != nil && w.visit(target, next); !ends && v.kind == "goto" && how == yes {
				return false
			}
		case "dnat", "redirect":
			own := next.own || w.own.Addr.IsValid() && v.target == w.own.Addr.String()
			if !own && (w.anyPort || next.port || next.certain && v.kind == "dnat") {
				w.dnats = append(w.dnats, DNAT{Where: c.where(), Rule: r.Text})
			}
		}
		if ends && how == yes {
			return sure
		}
	}
	return false
}

// evaluate returns what a rule does with the packet, how sure that is, and whether the rule
// selects the packet by its port.
func (w *natWalk) evaluate(c *Chain, r *Rule) (v verdict, how outcome, port bool) {
	how = yes
	for _, m := range r.matches {
		if how = min(how, w.test(c, m)); how == no {
			return verdict{}, no, false
		}
		port = port || m.selectsPort()
	}
	if r.lookup == nil {
		return r.verdict, how, port
	}
	entries := r.lookup.entries
	if r.lookup.name != "" {
		entries = c.maps[r.lookup.name]
	}
	for _, e := range entries {
		m := r.lookup.match(e)
		if hit := w.test(c, m); hit != no {
			if v = e.verdict; r.verdict.kind != "" {
				v.kind = r.verdict.kind // the map holds addresses or ports
			}
			return v, min(how, hit), port || m.selectsPort()
		}
	}
	return verdict{}, no, false
}

// test is walk.one for NAT rules.
func (w *natWalk) test(c *Chain, m match) outcome {
	switch {
	case m.key == keyDestinationSet && !m.negate:
		return no // its members are not listed, and usually other hosts or services
	case !w.anyPort && strings.HasSuffix(m.key, " dport") && m.key != "th dport" && m.key != w.packet.Protocol+" dport":
		return no
	case m.parts != nil:
		return m.concatenation(c, w.test)
	}
	return w.one(c, m)
}

func (m match) selectsPort() bool {
	return !m.negate && (strings.HasSuffix(m.key, " dport") || slices.ContainsFunc(m.parts, match.selectsPort))
}

// namedIn reports whether a rule's comment has the container's ID as CNI plugins write it:
// NAMESPACE-ID, or an ID that is too long to be a word.
func (c Container) namedIn(rule string) bool {
	const minBareID = 32
	if c.ID == "" || !strings.Contains(rule, c.ID) {
		return false
	}
	words := strings.FieldsFunc(rule, func(r rune) bool { return strings.ContainsRune(` "\:,`, r) })
	return slices.Contains(words, c.Namespace+"-"+c.ID) || len(c.ID) >= minBareID && slices.Contains(words, c.ID)
}
