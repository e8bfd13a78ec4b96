package firewall

import (
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/linux/noderules/layout"
)

// remoteHost holds a sample non-local address for each family, from the benchmarking ranges (RFC 2544, RFC 5180).
var remoteHost = map[string]netip.Addr{"ip": netip.MustParseAddr("198.18.77.77"), "ip6": netip.MustParseAddr("2001:2::77")}

// Call is a new connection to a port of the host.
type Call struct {
	In       string // the incoming interface, or "" for a connection from the host itself
	Addr     netip.Addr
	Protocol string // tcp or udp
	Port     uint16
}

// Container identifies a container, so that another program's rules for that container can be recognized.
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

// ForeignDNAT checks whether another program would intercept connections to a container's published port. `call`
// describes such a connection, and `own` identifies the container. The result is a DNAT or REDIRECT rule that matches
// the connection, at least for some clients.
//
// A rule counts only if it matches on the port, or if it is certain to forward all traffic to another machine. Even
// then, two kinds of rules are ignored:
//   - rules that forward to the same container, or mention it in a comment;
//   - rules that intercept the host's outgoing connections regardless of their destination address.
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

// Intercepts returns another program's rule that may change the destination of a connection between two containers, on
// any port. The first argument is the incoming interface.
func (r Ruleset) Intercepts(in string, src, dst netip.Addr) (DNAT, bool) {
	w := natWalk{walk: walk{rules: r, packet: Packet{In: in, Out: "remote", Src: src, Dst: dst}}, anyPort: true}
	if found := w.hook("prerouting"); len(found) > 0 {
		return found[0], true
	}
	return DNAT{}, false
}

// DNATTargets returns other programs' DNAT rules, keyed by target address. If several rules have the same target, only
// one is included.
func (r Ruleset) DNATTargets() map[netip.Addr]DNAT {
	targets := map[netip.Addr]DNAT{}
	for _, c := range r.Chains {
		for _, rule := range c.Rules {
			if rule.verdict.kind != "dnat" || layout.IsOwn(c.Table) {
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

func (r Ruleset) dnats(hook string, p Packet, own Container) []DNAT {
	w := natWalk{walk: walk{rules: r, packet: p}, own: own}
	return w.hook(hook)
}

// hook walks other programs' NAT chains at the named hook, and returns the matching DNAT rules.
func (w *natWalk) hook(name string) []DNAT {
	for _, c := range w.rules.at(Hook{Family: "ip", Name: name}, w.packet) {
		if c.Type == "nat" && !layout.IsOwn(c.Table) {
			w.visit(c, natPath{certain: true})
		}
	}
	return w.dnats
}

// natWalk follows a packet through NAT chains, into every branch that it may take.
type natWalk struct {
	walk
	own     Container
	anyPort bool // match rules for any protocol and port
	dnats   []DNAT
}

// natPath summarizes the rules that a packet has matched so far.
type natPath struct {
	certain bool // every rule was certain to match
	port    bool // some rule matched on the port
	own     bool // some rule names the container
}

// visit walks a chain, and reports whether the packet is certain to get a final verdict in it.
func (w *natWalk) visit(c *Chain, path natPath) (done bool) {
	w.depth++
	defer func() { w.depth-- }()
	if w.depth > 16 { // the kernel's limit for nested jumps
		return false
	}
	sure := true // false once a "return" rule may have matched
	for i := range c.Rules {
		w.steps++
		if w.steps > maxSteps {
			return false
		}
		r := &c.Rules[i]
		v, how, port := w.evaluate(c, r)
		if how == no || v.kind == "" {
			continue
		}
		next := natPath{
			certain: path.certain && how == yes,
			port:    path.port || port,
			own:     path.own || w.own.namedIn(r.Text),
		}
		ends := true
		switch v.kind {
		case "return":
			if how == yes {
				return false
			}
			sure = false
		case "jump", "goto":
			target := w.rules.chain(c, v.target)
			ends = target != nil && w.visit(target, next)
			if !ends && v.kind == "goto" && how == yes {
				return false
			}
		case "dnat", "redirect":
			own := next.own || w.own.Addr.IsValid() && v.target == w.own.Addr.String()
			forwardsEverything := next.certain && v.kind == "dnat"
			coversPort := w.anyPort || next.port || forwardsEverything
			if !own && coversPort {
				w.dnats = append(w.dnats, DNAT{Where: c.where(), Rule: r.Text})
			}
		}
		if ends && how == yes {
			return sure
		}
	}
	return false
}

// evaluate returns a rule's verdict for the packet and the certainty of the match. It also reports whether the rule
// matches on the port.
func (w *natWalk) evaluate(c *Chain, r *Rule) (v verdict, how outcome, port bool) {
	how = yes
	for _, m := range r.matches {
		how = min(how, w.test(c, m))
		if how == no {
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
			v = e.verdict
			if r.verdict.kind != "" {
				v.kind = r.verdict.kind // the map holds addresses or ports
			}
			return v, min(how, hit), port || m.selectsPort()
		}
	}
	return verdict{}, no, false
}

// test reports whether the packet meets one condition of a NAT rule. It is stricter than walk.one in two cases. It
// assumes that the destination is not in a set with unknown members. It also rules out ports of another protocol,
// unless w.anyPort is set.
func (w *natWalk) test(c *Chain, m match) outcome {
	isOtherProtocolPort := strings.HasSuffix(m.key, " dport") && m.key != "th dport" && m.key != w.packet.Protocol+" dport"
	switch {
	case m.key == keyDestinationSet && !m.negate:
		return no // The set's members are unknown, and are usually other hosts or services.
	case !w.anyPort && isOtherProtocolPort:
		return no
	case m.parts != nil:
		return m.concatenation(c, w.test)
	}
	return w.one(c, m)
}

func (m match) selectsPort() bool {
	return !m.negate && (strings.HasSuffix(m.key, " dport") || slices.ContainsFunc(m.parts, match.selectsPort))
}

// namedIn reports whether a rule's comment contains the container's ID, as CNI plugins write it. It accepts
// NAMESPACE-ID, or a bare ID that is long enough not to match by accident.
func (c Container) namedIn(rule string) bool {
	const minBareID = 32
	if c.ID == "" || !strings.Contains(rule, c.ID) {
		return false
	}
	words := strings.FieldsFunc(rule, func(r rune) bool { return strings.ContainsRune(` "\:,`, r) })
	return slices.Contains(words, c.Namespace+"-"+c.ID) || len(c.ID) >= minBareID && slices.Contains(words, c.ID)
}
