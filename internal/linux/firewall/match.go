package firewall

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

func (w *walk) compare(c *Chain, ms []match) outcome {
	out := yes
	for _, m := range ms {
		out = min(out, w.one(c, m))
		if out == no {
			break
		}
	}
	return out
}

func (w *walk) one(c *Chain, m match) outcome {
	if m.parts != nil {
		return m.concatenation(c, w.one)
	}
	if !w.packet.is(m.protocol) {
		return no
	}
	if m.key == keyRate && w.packet.opensConnection() {
		return doubtful
	}
	if m.sourceSet != "" {
		return w.rules.matchIPSet(m, w.packet.Src)
	}
	got, known := w.packet.field(m.key)
	if m.part && (!known || len(m.values) == 0) {
		return part
	}
	if m.key == "" || !known {
		return doubtful
	}
	hit := slices.ContainsFunc(m.values, func(v value) bool {
		if name, ok := strings.CutPrefix(v.word, "@"); ok {
			return slices.ContainsFunc(c.sets[name], func(v value) bool { return v.equals(got) })
		}
		return v.equals(got)
	})
	// iptables treats DNAT as a connection state.
	matchesDNATState := m.key == "ct state" && w.packet.Published && slices.ContainsFunc(m.values, func(v value) bool { return v.word == "dnat" })
	hit = hit || matchesDNATState
	if hit != m.negate {
		return yes
	}
	return no
}

// concatenation evaluates a concatenated match, such as "ip saddr . tcp dport", by calling test for each field.
func (m match) concatenation(c *Chain, test func(*Chain, match) outcome) outcome {
	best := no
	for _, v := range m.values {
		candidates := []value{v}
		if name, ok := strings.CutPrefix(v.word, "@"); ok {
			candidates = c.sets[name]
		}
		for _, v := range candidates {
			if v.parts == nil || len(*v.parts) != len(m.parts) {
				continue
			}
			how := yes
			for i, part := range m.parts {
				part.values = (*v.parts)[i : i+1]
				how = min(how, test(c, part))
			}
			best = max(best, how)
		}
	}
	switch {
	case m.negate && best == yes:
		return no
	case m.negate && best == no:
		return yes
	}
	return best
}

// is reports whether the packet belongs to the given protocol. An empty protocol matches all packets.
func (p Packet) is(protocol string) bool {
	own, _ := p.field("protocol")
	matchesInet := protocol == "inet" && !p.ARP
	return protocol == "" || protocol == own.word || matchesInet
}

// field returns the packet's value for a match key, and whether that value is known.
func (p Packet) field(key string) (value, bool) {
	word := func(s string) (value, bool) { return value{word: strings.ToLower(s)}, true }
	switch key {
	case "iifname":
		return value{word: p.In}, true
	case "oifname":
		return value{word: p.Out}, true
	case "iifgroup", "oifgroup":
		dev := p.In
		if key == "oifgroup" {
			dev = p.Out
		}
		g, known := p.Groups[dev]
		if g == 0 {
			return value{word: "default"}, known
		}
		return value{word: strconv.FormatUint(uint64(g), 10)}, known
	case "ip saddr", "ip daddr":
		a := p.Src
		if key == "ip daddr" {
			a = p.Dst
		}
		return value{lo: a, hi: a}, a.IsValid()
	case "ether saddr":
		v, _ := word(p.SrcMAC)
		return v, p.SrcMAC != ""
	case "ether daddr":
		v, _ := word(p.DstMAC)
		return v, p.DstMAC != ""
	case "protocol":
		if p.ARP {
			return word("arp")
		}
		return word(p.family())
	case "nfproto":
		if p.ARP {
			return word("arp")
		}
		return word(map[string]string{"ip": "ipv4", "ip6": "ipv6"}[p.family()])
	case "ct state":
		if p.Established {
			return word("established")
		}
		return word("new")
	case "ct status":
		if p.Published {
			return word("dnat")
		}
		if p.Established {
			return word("seen-reply")
		}
		return word("none")
	case "ct label":
		return value{word: strconv.Itoa(p.Label)}, true
	case "dst type":
		if p.Out == "" || p.Out == "lo" {
			return word("local")
		}
		return word("unicast")
	case "src type":
		return word("unicast")
	case "l4proto":
		return value{word: p.Protocol}, p.Protocol != ""
	case "th dport", "tcp dport", "udp dport":
		if protocol, _, _ := strings.Cut(key, " "); protocol != "th" && protocol != p.Protocol {
			return value{}, p.Protocol != "" // The zero value matches no port.
		}
		return value{word: strconv.Itoa(int(p.Port))}, p.Protocol != ""
	case "ct original dport":
		port := p.Port
		if p.Published {
			port = p.HostPorts.First
		}
		return value{word: strconv.Itoa(int(port))}, port != 0 && !p.Established
	case keyFirstPacket:
		return value{word: "true"}, p.Protocol == "tcp" && p.opensConnection()
	case "pkttype":
		return word("unicast")
	}
	return value{}, false
}

// equals reports whether a packet's value matches v, which may be a prefix, a range or a wildcard.
func (v value) equals(got value) bool {
	switch {
	case v.block.IsValid():
		return got.lo.IsValid() && v.block.Contains(got.lo)
	case v.lo.IsValid():
		return got.lo.IsValid() && v.lo.Compare(got.lo) <= 0 && got.lo.Compare(v.hi) <= 0
	}
	if head, ok := strings.CutSuffix(v.word, "*"); ok {
		return strings.HasPrefix(got.word, head) && !got.lo.IsValid()
	}
	if from, to, ok := numbers(v.word); ok {
		n, err := strconv.Atoi(got.word)
		return err == nil && from <= n && n <= to
	}
	return v.word == got.word && !got.lo.IsValid() && got != (value{})
}

// numbers parses a port range of the form FIRST-LAST.
func numbers(s string) (from, to int, ok bool) {
	a, b, found := strings.Cut(s, "-")
	from, err1 := strconv.Atoi(a)
	to, err2 := strconv.Atoi(b)
	return from, to, found && err1 == nil && err2 == nil
}

// valueOf parses a word from a rule as an IP address, a prefix, an address range or a MAC address. Any other word is
// kept as text.
func valueOf(s string) value {
	if a, err := netip.ParseAddr(s); err == nil {
		return value{lo: a, hi: a}
	}
	if p, err := netip.ParsePrefix(s); err == nil {
		return value{block: p}
	}
	if lo, hi, ok := strings.Cut(s, "-"); ok {
		a, err1 := netip.ParseAddr(lo)
		b, err2 := netip.ParseAddr(hi)
		if err1 == nil && err2 == nil {
			return value{lo: a, hi: b}
		}
	}
	if m, err := net.ParseMAC(s); err == nil {
		return value{word: m.String()}
	}
	return value{word: s}
}
